#!/usr/bin/python3
"""Write files as the C half of embedded.h: embed.py OUT FILE..."""
import os
import sys

out, files = sys.argv[1], sys.argv[2:]
with open(out, "w", encoding="ascii") as f:
    f.write('#include "tools/gateway/core/embedded.h"\n\n#include <string.h>\n\n')
    for i, path in enumerate(files):
        with open(path, "rb") as source:
            data = source.read()
        f.write(f"static const unsigned char data_{i}[] = {{\n")
        for at in range(0, len(data), 20):
            f.write(",".join(map(str, data[at:at + 20])) + ",\n")
        f.write("};\n")
    f.write("\nstatic const struct {\n    const char *name;\n    const void *data;\n    size_t size;\n} files[] = {\n")
    for i, path in enumerate(files):
        f.write(f'    {{"{os.path.basename(path)}", data_{i}, sizeof data_{i}}},\n')
    f.write("};\n\nstruct bytes embedded_file(struct bytes name)\n{\n"
            "    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)\n"
            "        if (bytes_equal(name, bytes_str(files[i].name)))\n"
            "            return bytes_of(files[i].data, files[i].size);\n"
            "    return bytes_of(NULL, 0);\n}\n")
