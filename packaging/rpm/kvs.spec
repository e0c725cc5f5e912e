# SPDX-License-Identifier: MIT
#
# Creates packages like those of packaging/debian, with the names that are usual in Fedora. They lack the
# Redis plugins, which link Lua's cjson and bitop as the libraries that Debian makes of them.
# `packaging/dev package --rpm` sets the version, and creates a source RPM with the built pages of
# the dashboard. Build it on the target system: rpmbuild --rebuild kvs-VERSION-1.src.rpm
# The programs are profile-guided, unless you add: --without pgo
%bcond_without pgo
%{!?_unitdir: %global _unitdir /usr/lib/systemd/system}
%{!?_sysusersdir: %global _sysusersdir /usr/lib/sysusers.d}

Name:          kvs
Version:       @VERSION@
Release:       1%{?dist}
Summary:       Distributed, durable, in-memory key-value store
License:       MIT
URL:           https://kvs.example
Source0:       kvs-%{version}.tar.gz
BuildRequires: cmake >= 3.25, gcc, ninja-build, pkgconfig, protobuf-c-compiler, python3, systemd-rpm-macros
BuildRequires: gnutls-devel, jansson-devel, jemalloc-devel, libcurl-devel, libgit2-devel
BuildRequires: libmicrohttpd-devel, libnghttp2-devel, libsodium-devel, libtool-ltdl-devel, libuv-devel
BuildRequires: libjose-devel, lz4-devel, openldap-devel, pcre2-devel, protobuf-c-devel, raft-devel, xxhash-devel, zlib-devel
BuildRequires: libstemmer-devel, libyaml-devel, utf8proc-devel

%description
The server kvsd with plugins for transports, compression, persistence, indexes,
consensus and services, and clients for several languages.

%package server
Summary:       Distributed, durable, in-memory key-value store
Recommends:    kvs-tools
Suggests:      kvs-dashboard, git-core
Provides:      kvs-plugin-abi-1
%{?systemd_requires}

%description server
The server kvsd with all its plugins. An acknowledged write is on disk, and on
all replicas that are in sync. Start a standalone server on 127.0.0.1:9200
with: systemctl enable --now kvs@standalone

%package dashboard
Summary:       Web pages of the kvs key-value store
BuildArch:     noarch
Requires:      kvs-server >= %{version}

%description dashboard
Shows and changes a cluster of kvs servers in a browser.

%package tools
Summary:       Command line of the kvs key-value store

%description tools
kvsctl shows and changes a kvs cluster: tables, items, servers and settings.

%package example-shop
Summary:       Small online shop on the kvs key-value store

%description example-shop
A sample application that keeps products, carts and orders in a kvs cluster.

%package libs
Summary:       Client libraries of the kvs key-value store

%description libs
libkvs-client sends each request to the server that leads the key's partition,
and repeats it if that is safe. libkvshash maps keys to partitions.

%package devel
Summary:       Client libraries of the kvs key-value store, development files
Requires:      kvs-libs%{?_isa} = %{version}-%{release}

%description devel
Headers, pkg-config files, manual page and examples for programs that use a kvs
cluster.

%package plugin-devel
Summary:       Development files for plugins of the kvs key-value store
Requires:      kvs-devel%{?_isa} = %{version}-%{release}

%description plugin-devel
The plugin interface, a template, a fake host for unit tests, and contract tests
for each kind of plugin (kvs-plugin-check).

%prep
%setup -q

%build
cmake -S . -B build -G Ninja -DCMAKE_BUILD_TYPE=None -DCMAKE_C_FLAGS="%{optflags}" \
    -DCMAKE_INSTALL_PREFIX=%{_prefix} -DCMAKE_INSTALL_LIBDIR=%{_lib} -DCMAKE_INSTALL_SYSCONFDIR=%{_sysconfdir} \
    -DKVS_TESTS=OFF -DKVS_WERROR=OFF
%if %{with pgo}
packaging/train build
%endif
cmake --build build

%install
DESTDIR=%{buildroot} cmake --install build
install -D -m 644 packaging/systemd/kvs@.service %{buildroot}%{_unitdir}/kvs@.service
install -D -m 644 packaging/debian/kvs-server.sysusers %{buildroot}%{_sysusersdir}/kvs-server.conf

%post server
%{?systemd_post:%systemd_post kvs@standalone.service}
# The server must be able to read the files written by `kvsd token` and `kvsd user`. An upgrade resets the group.
systemd-sysusers %{_sysusersdir}/kvs-server.conf && chgrp kvs %{_sysconfdir}/kvs || :
if [ $1 -eq 1 ]; then
    echo "kvs: every account on this machine is an administrator of a standalone server. To require tokens instead:"
    echo "    kvsd token new --role admin && kvsd token require && systemctl reload 'kvs@*'"
fi

# The macros of systemd take no patterns, so this stops the instances itself.
%preun server
if [ $1 -eq 0 ] && [ -d /run/systemd/system ]; then
    systemctl stop 'kvs@*.service' || :
fi
%{?systemd_preun:%systemd_preun kvs@.service}

%postun server
if [ $1 -gt 0 ] && [ -d /run/systemd/system ]; then # running servers restart with the new version
    systemctl daemon-reload || :
    systemctl --no-block try-restart 'kvs@*.service' || :
fi

%files server
%license LICENSE
%doc README.md
%{_bindir}/kvsd
%dir %{_libdir}/kvs
%{_libdir}/kvs/plugins
%{_mandir}/man8/kvsd.8*
%{_datadir}/bash-completion/completions/kvsd
%dir %{_sysconfdir}/kvs
%config(noreplace) %{_sysconfdir}/kvs/*.yaml
%dir %{_datadir}/kvs
%{_datadir}/kvs/manual
%{_datadir}/kvs/monitoring
%{_datadir}/kvs/runbooks
%{_datadir}/kvs/sample
%{_unitdir}/kvs@.service
%{_sysusersdir}/kvs-server.conf

%files dashboard
%license packaging/debian/copyright
%{_datadir}/kvs/dashboard

%files tools
%license LICENSE
%{_bindir}/kvsctl
%{_mandir}/man1/kvsctl.1*
%{_datadir}/bash-completion/completions/kvsctl
%{_datadir}/fish/vendor_completions.d/kvsctl.fish
%{_datadir}/zsh/site-functions/_kvsctl

%files example-shop
%license LICENSE
%dir %{_libexecdir}/kvs
%{_libexecdir}/kvs/shop

%files libs
%license LICENSE
%{_libdir}/libkvs-client.so.*
%{_libdir}/libkvshash.so.*

%files devel
%dir %{_datadir}/kvs
%dir %{_includedir}/kvs
%{_includedir}/kvs/base.h
%{_includedir}/kvs/client.h
%{_includedir}/kvs/client.hpp
%{_includedir}/kvs/error.h
%{_includedir}/kvs/hashing.h
%dir %{_libdir}/cmake/kvs
%{_libdir}/cmake/kvs/kvs-client-targets*.cmake
%{_libdir}/cmake/kvs/kvs-config*.cmake
%{_libdir}/libkvs-client.so
%{_libdir}/libkvshash.so
%{_libdir}/libkvshash.a
%{_libdir}/pkgconfig/kvs-client.pc
%{_libdir}/pkgconfig/kvs-hashing.pc
%{_mandir}/man3/*
%{_datadir}/kvs/examples
%{_datadir}/kvs/hashing

%files plugin-devel
%{_bindir}/kvs-plugin-check
%{_mandir}/man1/kvs-plugin-check.1*
%{_datadir}/bash-completion/completions/kvs-plugin-check
%{_includedir}/kvs
%exclude %{_includedir}/kvs/base.h
%exclude %{_includedir}/kvs/client.h
%exclude %{_includedir}/kvs/client.hpp
%exclude %{_includedir}/kvs/error.h
%exclude %{_includedir}/kvs/hashing.h
%{_libdir}/libkvs-support.a
%{_libdir}/libkvs-mock.a
%{_libdir}/libkvs-net.a
%{_libdir}/libkvs-json.a
%{_libdir}/cmake/kvs/KvsPlugin.cmake
%{_libdir}/cmake/kvs/kvs-plugin-targets*.cmake
%{_libdir}/pkgconfig/kvs.pc
%{_datadir}/kvs/README.md
%{_datadir}/kvs/proto
%{_datadir}/kvs/mock
%{_datadir}/kvs/net
%{_datadir}/kvs/template
