#!/usr/bin/env bash
# Builds the Debian package: `make deb`, for one architecture (this machine's by default).
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

command -v dpkg-deb >/dev/null || { echo "make deb needs dpkg-deb: install the package dpkg" >&2 && exit 1; }
goarch=${1:-$(go env GOARCH)}
case $goarch in
386) arch=i386 ;;
arm) arch=armhf ;;
ppc64le) arch=ppc64el ;;
*) arch=$goarch ;;
esac
if [ -z "${VERSION:-}" ] && ! VERSION=$(git describe --tags --exact-match 2>/dev/null); then
	VERSION=$(git describe --tags --abbrev=0 2>/dev/null || echo 0.0.0)
	VERSION+=+git$(TZ=UTC git log -1 --format=%cd.%h --date=format-local:%Y%m%d%H%M%S)
fi
version=$(tr - '~' <<<"${VERSION#v}") # 1.0.0~rc1 sorts before 1.0.0
export VERSION SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root share=$work/root/usr/share
mkdir -p dist "$root"/{DEBIAN,usr/bin,usr/lib/systemd/system} \
	"$share"/{ringcore,doc/ringcore,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}

ringcore=$root/usr/bin/ringcore
deploy/build.sh "linux/$goarch" "$ringcore"
host=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
if [ "$host" != "linux/$goarch" ]; then # the files below need a binary that runs here
	ringcore=$work/ringcore
	deploy/build.sh "$host" "$ringcore"
fi
"$ringcore" config describe | sed 's|^# *certs_dir =.*|certs_dir = "/etc/ringcore/certs"|' >"$share/ringcore/ringcore.toml"
grep -q '^certs_dir' "$share/ringcore/ringcore.toml"
"$ringcore" docs man "$share/man/man1" >/dev/null
gzip -n9 "$share"/man/man1/*
"$ringcore" completion bash >"$share/bash-completion/completions/ringcore"
"$ringcore" completion zsh >"$share/zsh/vendor-completions/_ringcore"
"$ringcore" completion fish >"$share/fish/vendor_completions.d/ringcore.fish"
install -m 644 LICENSE "$share/doc/ringcore/copyright"
install -m 644 deploy/*.service "$root/usr/lib/systemd/system"
install deploy/postinstall.sh "$root/DEBIAN/postinst"
install deploy/preremove.sh "$root/DEBIAN/prerm"
install deploy/postremove.sh "$root/DEBIAN/postrm"
cat >"$root/DEBIAN/control" <<END
Package: ringcore
Version: $version
Architecture: $arch
Maintainer: Ringcore <ringcore@localhost>
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: passwd
Section: database
Priority: optional
Description: Node, command line and load generator of Ringcore
 A distributed key/value store on a ring of virtual nodes.
END
rm -f dist/ringcore_*_"$arch".deb
dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" dist
