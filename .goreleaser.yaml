# What a release consists of. `.ci/run release` builds and tests a snapshot: see docs/dev/contributing.md.
version: 2
project_name: quorumshim
dist: bin/release

before:
  hooks:
  - .ci/release/stage

# There are three builds so that ONLY_LINUX=amd64 or ONLY_LINUX=arm64 can skip all other targets.
# .ci/release/stage collects the licences for the same targets.
builds:
- &build
  id: linux-amd64
  targets: [linux_amd64]
  skip: '{{ eq (envOrDefault "ONLY_LINUX" "") "arm64" }}'
  main: ./servershim/cmd/quorumshim
  env: [CGO_ENABLED=0]
  flags: [-trimpath]
  ldflags: ['-s -w -X {{ .ModulePath }}/servershim/internal/buildinfo.Release=v{{ .Version }}']
  mod_timestamp: '{{ .CommitTimestamp }}'
- <<: *build
  id: linux-arm64
  targets: [linux_arm64]
  skip: '{{ eq (envOrDefault "ONLY_LINUX" "") "amd64" }}'
- <<: *build
  id: others
  targets: [darwin_amd64, darwin_arm64, windows_amd64, windows_arm64]
  skip: '{{ isEnvSet "ONLY_LINUX" }}'

archives:
- formats: [tar.gz]
  format_overrides:
  - {goos: windows, formats: [zip]}
  wrap_in_directory: true
  files:
  - {src: bin/stage/doc, dst: .}
  - {src: bin/stage/licenses, dst: licenses}
  - {src: bin/stage/man, dst: man}
  - {src: bin/stage/completions, dst: completions}
  - {src: servershim/deploy/quorumshim-gateway*, dst: systemd, strip_parent: true}
  - {src: servershim/deploy/quorumshim.env, dst: systemd, strip_parent: true}
  - {src: servershim/deploy/quorumshim.service, dst: systemd, strip_parent: true}

# The packages start, enable and restart nothing.
nfpms:
- formats: [deb, rpm]
  description: |-
    Failover for etcd clients when a member loses its quorum
    An etcd member that is cut off from its quorum still accepts connections, so
    its clients hang. quorumshim detects such a member and moves clients off it.

    The gateway runs beside an unchanged program in any language, and keeps its
    reads, watches and leases working. The optional shim runs beside each member,
    reports its health, and hands over the leadership before etcd stops. The
    commands status and drain help with diagnosis and maintenance.

    The package includes systemd units, and enables none of them.
  scripts:
    postinstall: .ci/release/postinstall
    preremove: .ci/release/preremove
    postremove: .ci/release/postremove
  license: Apache-2.0
  section: net
  maintainer: '{{ envOrDefault "PACKAGE_MAINTAINER" "quorumwise" }}'
  homepage: '{{ envOrDefault "PACKAGE_HOMEPAGE" "" }}'
  contents:
  - {src: bin/stage/units/quorumshim.service, dst: /usr/lib/systemd/system/quorumshim.service, file_info: {mode: 0644}}
  - {src: bin/stage/units/quorumshim-gateway.service, dst: /usr/lib/systemd/system/quorumshim-gateway.service, file_info: {mode: 0644}}
  - {src: servershim/deploy/quorumshim-gateway.socket, dst: /usr/lib/systemd/system/quorumshim-gateway.socket, file_info: {mode: 0644}}
  - {src: bin/stage/units/quorumshim-gateway@.service, dst: /usr/lib/systemd/system/quorumshim-gateway@.service, file_info: {mode: 0644}}
  - {src: servershim/deploy/quorumshim-gateway@.socket, dst: /usr/lib/systemd/system/quorumshim-gateway@.socket, file_info: {mode: 0644}}
  - {src: bin/stage/units/quorumshim-gateway-linger.service, dst: /usr/lib/systemd/system/quorumshim-gateway-linger.service, file_info: {mode: 0644}}
  - {src: servershim/deploy/quorumshim.preset, dst: /usr/lib/systemd/system-preset/90-quorumshim.preset, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/quorumshim/copyright, file_info: {mode: 0644}}
  - {src: bin/stage/doc, dst: /usr/share/doc/quorumshim, type: tree}
  # Minimal systems leave out /usr/share/doc, so the licences are apart from it.
  - {src: bin/stage/licenses, dst: /usr/share/licenses/quorumshim, type: tree}
  - {src: bin/stage/man/*, dst: /usr/share/man/man1/}
  - {src: bin/stage/completions/quorumshim.bash, dst: /usr/share/bash-completion/completions/quorumshim}
  - {src: bin/stage/completions/quorumshim.fish, dst: /usr/share/fish/vendor_completions.d/quorumshim.fish}
  - {src: bin/stage/completions/quorumshim.zsh, dst: /usr/share/zsh/vendor-completions/_quorumshim, packager: deb}
  - {src: bin/stage/completions/quorumshim.zsh, dst: /usr/share/zsh/site-functions/_quorumshim, packager: rpm}
  - {src: servershim/deploy/quorumshim-gateway.env, dst: /usr/share/quorumshim/quorumshim-gateway.env, file_info: {mode: 0644}}
  # rpm asks no question, but replaces this file wherever it has not been edited. A changed setting needs a step in the changelog.
  - src: servershim/deploy/quorumshim-gateway.env
    dst: /etc/quorumshim-gateway.env
    type: config|noreplace
    packager: rpm
    file_info: {mode: 0600} # It can hold a password.

checksum:
  name_template: checksums.txt

# The release workflow sets IMAGE. With provenance, each image would be a list of manifests, which cannot be part of another list.
dockers:
- &image
  goarch: amd64
  image_templates: ['{{ .Env.IMAGE }}:{{ .Tag }}-amd64']
  build_flag_templates: [--platform=linux/amd64, --provenance=false]
  dockerfile: .ci/release/Dockerfile
  extra_files: [bin/stage/licenses, bin/stage/image]
  use: buildx
- <<: *image
  goarch: arm64
  image_templates: ['{{ .Env.IMAGE }}:{{ .Tag }}-arm64']
  build_flag_templates: [--platform=linux/arm64, --provenance=false]

docker_manifests:
- name_template: '{{ .Env.IMAGE }}:{{ .Tag }}'
  image_templates: ['{{ .Env.IMAGE }}:{{ .Tag }}-amd64', '{{ .Env.IMAGE }}:{{ .Tag }}-arm64']

changelog:
  disable: true

release:
  prerelease: auto
  header: CHANGELOG.md, which is in each archive, lists the changes and the steps to take.
