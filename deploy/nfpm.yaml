# The Debian package: make deb.
name: ringcore
arch: ${ARCH}
version: ${VERSION}
maintainer: Ringcore <ringcore@localhost>
description: |
  Node, command line and load generator of Ringcore
  A ring of virtual nodes: a distributed key/value store, and a toolkit for services of that kind.
license: Apache-2.0
section: database
contents:
  - {src: dist/package/ringcore, dst: /usr/bin/ringcore, file_info: {mode: 0755}}
  - {src: deploy/ringcore.service, dst: /usr/lib/systemd/system/ringcore.service}
  - {src: dist/package/ringcore.toml, dst: /usr/share/ringcore/ringcore.toml}
  - {src: dist/package/man/, dst: /usr/share/man/man1/, type: tree}
  - {src: dist/package/completion.bash, dst: /usr/share/bash-completion/completions/ringcore}
  - {src: LICENSE, dst: /usr/share/doc/ringcore/copyright}
scripts:
  postinstall: deploy/postinstall.sh
  preremove: deploy/preremove.sh
  postremove: deploy/postremove.sh
