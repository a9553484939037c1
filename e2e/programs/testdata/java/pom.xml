<!-- .ci/steps/libraries uses this only to download jetcd, and sets jetcd.version. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>quorumwise</groupId>
  <artifactId>driver</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>${jetcd.version}</version>
    </dependency>
  </dependencies>
</project>
