#!/bin/sh
# Creates the service's user and, if there are none, settings that require TLS. An upgrade changes no
# settings. The service is not started: it has no certificate and no cluster yet.
set -e
getent passwd ringcore >/dev/null || useradd --system --home-dir /var/lib/ringcore --shell /usr/sbin/nologin ringcore
if [ ! -e /etc/ringcore/ringcore.toml ]; then
	install -d -m 0700 -o ringcore -g ringcore /etc/ringcore/certs
	install -m 0640 -g ringcore /usr/share/ringcore/ringcore.toml /etc/ringcore/ringcore.toml
	cat <<END
Set addr in /etc/ringcore/ringcore.toml, and give the node a certificate. On a cluster's first node:
  runuser -u ringcore -- ringcore certs init --certs-dir /etc/ringcore/certs
  runuser -u ringcore -- ringcore certs node --certs-dir /etc/ringcore/certs HOST
On the others, set join and join_token (from ringcore certs token). Then: systemctl enable --now ringcore
END
fi
[ ! -d /run/systemd/system ] || systemctl daemon-reload
