#!/bin/sh
# Tests builds without the project's presets, as packagers make them: the program is optimised, warnings of an unknown compiler are no errors,
# and assertions stay on though CMake's release types define NDEBUG. One source stands for all, since the options are the same for each.
# usage: build_types.sh SOURCE_DIRECTORY
set -eu
source=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
object=replica/CMakeFiles/replica.dir/src/base/hlc.c.o

# builds TYPE: with a compiler that warns of what every file has.
builds() {
    rm -f "$work/$object"
    {
        cmake -G Ninja -S "$source" -B "$work" -DCMAKE_C_FLAGS=-Wc90-c99-compat -DCMAKE_BUILD_TYPE="$1" && cmake --build "$work" --target $object
    } >"$work/log" 2>&1 || { tail -n 40 "$work/log" && echo "does not build as '$1'" && exit 1; }
    grep -q 'warning: .*-Wc90-c99-compat' "$work/log" || { echo "the compiler was to warn, and did not: this test proves nothing" && exit 1; }
    nm "$work/$object" | grep -q '__assert_fail' || { echo "has no assertions as '$1'" && exit 1; }
}
builds ""
grep -q '^CMAKE_BUILD_TYPE:.*=Release$' "$work/CMakeCache.txt" || { echo "without a build type it is no Release" && exit 1; }

cp "$work/compile_commands.json" "$work/first.json"
builds Release
cmp "$work/first.json" "$work/compile_commands.json" ||
    { echo "the second configuration changes the compiler's flags" && exit 1; }

for type in RelWithDebInfo MinSizeRel; do
    builds $type
done
