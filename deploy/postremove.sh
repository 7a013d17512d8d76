#!/bin/sh
# Data in /var/lib/ringcore, and settings and keys in /etc/ringcore, stay, also when the package is purged.
set -e
if command -v systemctl >/dev/null; then
	systemctl daemon-reload || true
fi
