/* SPDX-License-Identifier: MIT
 *
 * The download is the archive of `packaging/dev package --tar`. It has no service, is not on the
 * PATH, and keeps its settings in its own folder, so its programs give other advice. */
#ifndef KVS_DOWNLOAD_H
#define KVS_DOWNLOAD_H

#define DOWNLOAD_PATH_SIZE 1024u
#define DOWNLOAD_WORD_SIZE (4u * DOWNLOAD_PATH_SIZE + 3u)

struct download {
    char folder[DOWNLOAD_PATH_SIZE];    /* has `start`, bin and etc; "" if this is no download */
    char kvsd[DOWNLOAD_WORD_SIZE + 16]; /* what to type in a shell to run kvsd, in either case */
};

/* Returns whether this program belongs to a download. Blocks. */
int download_find(struct download *ret);
/* Quotes a path for a shell, if it needs that. Returns one of its arguments. */
const char *download_word(const char *path, char text[DOWNLOAD_WORD_SIZE]);

#endif
