#!/bin/sh
# Stops the services before their files go. An upgrade leaves them running: you restart node by node.
set -e
if [ "$1" = remove ] && command -v systemctl >/dev/null; then
	systemctl disable --now ringcore-archiver.service ringcore-follower.service ringcore.service || true # where systemd does not run there is nothing to stop
fi
