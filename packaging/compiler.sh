# shellcheck shell=bash
# Give a system whose own compiler is too old a GCC 16 that builds against that system's headers and libraries.
#
# To be sourced by scripts that run as root in the checkout.  The compiler must be installed in a directory of its own,
# such as /opt/gcc or /usr/local.  GCC finds its parts relative to its executable, so that directory can be mounted
# anywhere.

compiler_mount_point=/opt/host-compiler

# Print the path of the executable behind $CC or gcc, either of which can be a wrapper script.
compiler_executable() {
    local name
    # shellcheck disable=SC2086 # CC can have several words.
    name=$(${CC:-gcc} -v 2>&1 | sed -n 's/^COLLECT_GCC=//p') && name=$(command -v "$name") && realpath "$name"
}

# Print why this machine's compiler cannot be used in another root file system, or nothing.
compiler_why_not() {
    local executable remedy="install GCC 16 in a directory of its own, such as /opt/gcc, and set CC to its gcc"
    tools/check-compiler 2>&1 || return 0
    if ! executable=$(compiler_executable); then
        echo "cannot build for another system with '${CC:-gcc}', which is not GCC: $remedy"
    elif [[ $executable == /usr/bin/* ]]; then
        echo "cannot build for another system with $executable, which depends on this system's libraries: $remedy"
    fi
}

# Write the commands gcc, cc, gcc-ar and so on to ROOT/usr/local/bin.  EXECUTABLE is the compiler's path inside ROOT.
compiler_write_commands() { # ROOT EXECUTABLE
    local root=$1 executable=$2 prefix=${2%/bin/*} name=${2##*/} specs=/usr/local/lib/holdfast-compiler.specs
    local multiarch tool
    multiarch=$(uname -m)-linux-gnu
    install -d "$root/usr/local/bin" "$root/usr/local/lib" || return
    # The built-in specs replace those of the installation.  conda-forge's, for example, give every program a run-time
    # path into the compiler.  Only the sanitizers need that path.
    chroot "$root/" "$executable" -dumpspecs >"$root$specs" || return
    printf '*link:\n+ -rpath-link /usr/lib/%s %%{fsanitize=*:-rpath %s/lib}\n\n' "$multiarch" "$prefix" >>"$root$specs"
    # A compiler from elsewhere has its own system root, and does not know Debian's multiarch directories.
    rm -f "$root"/usr/local/bin/{gcc,cc}
    cat >"$root/usr/local/bin/gcc" <<END
#!/bin/sh
exec $executable -specs=$specs --sysroot=/ -B/usr/lib/$multiarch -idirafter /usr/include/$multiarch \\
    -ffile-prefix-map=$prefix=gcc "\$@"
END
    chmod a+r "$root$specs" && chmod 755 "$root/usr/local/bin/gcc" && ln -s gcc "$root/usr/local/bin/cc" || return
    # ccache recognizes a compiler by the size and modification time of its command.
    touch --reference="$root$executable" "$root/usr/local/bin/gcc" || return
    for tool in gcc-ar gcc-nm gcc-ranlib gcov; do
        ln -sf "${executable%/*}/${name/gcc/$tool}" "$root/usr/local/bin/$tool" || return
    done
}

# Make this machine's compiler the gcc and cc of ROOT.  Call it in a private mount namespace, after rootfs_mount.
# Commands in ROOT need /usr/local/bin in their PATH.
compiler_lend() { # ROOT
    local executable prefix
    executable=$(compiler_executable) && prefix=${executable%/bin/*} &&
        install -d "$1$compiler_mount_point" && mount --bind -o ro "$prefix" "$1$compiler_mount_point" &&
        compiler_write_commands "$1" "$compiler_mount_point${executable#"$prefix"}" &&
        chroot "$1" /usr/local/bin/gcc -E -x c -nostdinc -ffreestanding /dev/null >/dev/null && return
    echo "cannot run the compiler '${CC:-gcc}' in $1: see the error above;" \
        "use a GCC 16 that needs no newer libraries than that system has, such as conda-forge's" >&2
    return 1
}

# Print each way in which the ELF files below DIRECTORY depend on the compiler that built them.  Users do not have it.
compiler_traces() { # DIRECTORY
    local file
    find "$1" -type f -print0 | while IFS= read -r -d '' file; do
        readelf --file-header "$file" >/dev/null 2>&1 || continue
        {
            readelf --dynamic "$file" 2>/dev/null | grep -E '\((RPATH|RUNPATH)\)|\[lib(gcc_s|atomic|gomp|[a-z]*san)\.so'
            { cat "$file"; readelf --debug-dump=str,rawline "$file" 2>/dev/null; } |
                grep -aoE -m 1 "${compiler_mount_point}[[:print:]]*"
        } | while read -r trace; do echo "${file#"$1"}: $trace"; done || true # grep fails for a clean file.
    done
}
