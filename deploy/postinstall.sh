#!/bin/sh
# Creates the service's user and, if there are none, settings that require TLS. An upgrade changes no
# settings. The service is not started: it has no certificate and no cluster yet.
set -e
getent passwd ringcore >/dev/null || useradd --system --home-dir /var/lib/ringcore --shell /usr/sbin/nologin ringcore
if [ ! -e /etc/ringcore/ringcore.toml ]; then
	install -d -m 0700 -o ringcore -g ringcore /etc/ringcore/certs
	install -m 0640 -g ringcore /usr/share/ringcore/ringcore.toml /etc/ringcore/ringcore.toml
	cat <<END
In /etc/ringcore/ringcore.toml, set addr, and set join to the same list on every node, this one included.
On your own machine, make an authority once, and a certificate for each node:
  ringcore certs init --certs-dir certs
  ringcore certs node --certs-dir certs --out HOST HOST
Copy the files in HOST to that node's /etc/ringcore/certs, owned by ringcore. Then: systemctl enable --now ringcore
When all nodes of a new cluster run, found it: ringcore cluster init --certs-dir certs --endpoint HOST
END
fi
[ ! -d /run/systemd/system ] || systemctl daemon-reload
