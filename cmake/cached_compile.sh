#!/bin/bash
# Runs the compiler by ccache. A precompiled header gets its checksum beside it: without that ccache reads all of its
# 200 MB again for every file that is compiled with it.
export CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime CCACHE_PCH_EXTSUM=1
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1 # huge pages save the compiler a third of its time in the kernel

# clang's precompiled header holds absolute paths, so it is not cached. Its checksum is that of its sources, with which
# checkouts still share the objects.
if [[ " $* " == *" -emit-pch "* ]]; then
  set -eo pipefail
  "$@"
  for word; do
    [[ $word != *.pch ]] || sed 's/\\$//' "$word.d" | xargs printf '%s\n' | grep -v cmake_pch | xargs -d '\n' cat | sha1sum >"$word.sum"
  done
  exit
fi

# CMake also names the header's source. clang does not need it, and ccache would hash its absolute path.
words=()
while (($#)); do
  if [[ "$1 $2 $3" == "-Xclang -include -Xclang" ]]; then shift 4; else words+=("$1") && shift; fi
done
set -- "${words[@]}"

# The old one of g++ goes first: the preprocessor would name it instead of reading the headers, and ccache would take a new one
# for whatever was made of the same old one before.
# It is looked up by the headers' exact bytes, not by the preprocessor's output: g++ recognises a "#pragma once" header
# by its content, and would read one again whose comment has changed.
# If ccache cannot tell from the name that the compiler is g++, it also compares the headers' times, and checkouts share nothing.
for word; do
  case $word in *.gch) rm -f "$word" && export CCACHE_DEPEND=1 CCACHE_COMPILERTYPE=gcc ;; esac
done
ccache "$@" || exit
for word; do
  case $word in *.gch) [ ! -e "$word" ] || sha1sum <"$word" >"$word.sum" ;; esac
done
