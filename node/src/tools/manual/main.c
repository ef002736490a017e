#include "tools/manual/manual.h"

#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "page") == 0)
        manual_page();
    else if (argc == 2 && strcmp(argv[1], "completion") == 0)
        manual_completion();
    else
        return fputs("usage: remora-manual page|completion\n", stderr), 2;
    return fflush(stdout) == 0 && !ferror(stdout) ? 0 : 1;
}
