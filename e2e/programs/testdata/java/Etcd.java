import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import java.io.File;
import java.nio.charset.StandardCharsets;
import javax.net.ssl.SSLException;

class Etcd {
    static Client connect(String user, String password, String... endpoints) throws SSLException {
        return Client.builder()
            .endpoints(endpoints) // "https://127.0.0.1:23790"
            .sslContext(tls -> tls.trustManager(new File("ca.pem")))
            .user(ByteSequence.from(user, StandardCharsets.UTF_8))
            .password(ByteSequence.from(password, StandardCharsets.UTF_8))
            .build();
    }
}
