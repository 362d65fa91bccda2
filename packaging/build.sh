#!/usr/bin/env bash
# Usage: build.sh BINARY OUTPUT_DIR
#
# Builds an archive and a Debian package with the same files. Their name, version and description come from Cargo.toml. The Debian
# package is skipped on a system without dpkg. LEVEL=1 compresses quickly.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"
program=$(realpath "$1")
require_self_contained "$program"
mkdir -p "$2"
out=$(realpath "$2")
cd "$(dirname "$0")"

name=$(cargo_field name)
version=$(cargo_field version)
description=$(cargo_field description)
# The same commit gives the same bytes.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2> /dev/null || date +%s)}
export SOURCE_DATE_EPOCH

work=$(mktemp -d "$out/packing.XXXXXX")
trap 'rm -rf "$work"' EXIT
umask 022

root=$work/root
install -D -m 755 "$program" "$root/usr/bin/$name"
# What only debuggers and linkers read is three quarters of it.
strip "$root/usr/bin/$name"
./share.sh "$root/usr/bin/$name" "$root/usr/share"
gzip -9n "$root"/usr/share/man/man1/*
install -D -m 644 -t "$root/usr/share/doc/$name" ../LICENSE
./notices.py > "$root/usr/share/doc/$name/THIRD-PARTY-NOTICES.txt"
install -D -m 644 -t "$root/usr/lib/systemd/system" ./*.service
install -D -m 644 -t "$root/etc/$name" tasktracker.conf
"$root/usr/bin/$name" config init > "$root/etc/$name/$name.toml"

# The archive has the same without `usr`, so that it can be unpacked anywhere.
archive=$name-$version-$(uname -s | tr '[:upper:]' '[:lower:]')-$(uname -m)
XZ_OPT="-T0 -${LEVEL:-6}" tar -cJf "$out/$archive.tar.xz" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" \
    --transform "s,^\./usr,$archive,;s,^\.,$archive," -C "$root" ./usr/bin ./usr/lib ./usr/share ./etc
say "$out/$archive.tar.xz"

command -v dpkg-deb > /dev/null || { say "there is no dpkg here, so no Debian package"; exit; }

# Which packages have the libraries that it is linked with, and from which version on.
libraries() {
    mkdir -p "$work/debian"
    touch "$work/debian/control"
    # A compiler from elsewhere may put its own libgcc, which no package owns, before Debian's.
    (cd "$work" && dpkg-shlibdeps -l"/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)" -O "$root/usr/bin/$name" 2> "$work/said") || { cat "$work/said" >&2; return 1; }
}

command -v dpkg-shlibdeps > /dev/null || { say "dpkg-shlibdeps is missing; it is in Debian's package dpkg-dev"; exit 1; }
needs=$(libraries | sed -n 's/^shlibs:Depends=//p')
architecture=$(dpkg --print-architecture)
# It needs the users and paths of the package, so the archive does not have it.
install -m 755 raftsman-setup "$root/usr/bin"
install -D -m 644 needrestart.conf "$root/etc/needrestart/conf.d/$name.conf"
# Debian keeps all licences in this file, which is the only documentation that its slim images do not delete.
rm "$root/usr/share/doc/$name"/*
./notices.py --debian > "$root/usr/share/doc/$name/copyright"
mkdir "$root/DEBIAN"
cp debian/* "$root/DEBIAN"
(cd "$root" && find etc -type f -printf '/%p\n' | sort) > "$root/DEBIAN/conffiles"
cat > "$root/DEBIAN/control" << CONTROL
Package: $name
Version: $version
Architecture: $architecture
Section: admin
Priority: optional
Maintainer: ${DEBFULLNAME:-$(repository_owner)} <${DEBEMAIL:-root@localhost}>
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f 1)
Depends: $needs, adduser
Recommends: ca-certificates
Homepage: $(cargo_field repository)
Description: $description
 This package contains the JobTracker, the TaskTracker and the command line,
 with their systemd units.
CONTROL
dpkg-deb --root-owner-group -z"${LEVEL:-6}" --build "$root" "$out/${name}_${version}_$architecture.deb" >&2
