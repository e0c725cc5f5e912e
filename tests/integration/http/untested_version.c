/* SPDX-License-Identifier: MIT
 *
 * Preloaded into kvsd, so that libmicrohttpd appears to be a version that was never tested. */
#include <microhttpd.h>

__attribute__((visibility("default"))) const char *MHD_get_version(void)
{
    return MHD_VERSION < 0x01000000 ? "0.999" : "1.999";
}
