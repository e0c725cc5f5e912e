/* SPDX-License-Identifier: MIT
 *
 * Words of texts and queries; see documents.h. A word consists of letters, digits, underscores, all
 * characters outside ASCII, and any character after a backslash. */
#include <libstemmer.h>
#include <utf8proc.h>

#include "documents.h"

#define FOLDED_MAX       4 /* characters that one folds to */
#define DOTTED_CAPITAL_I 0x130
#define FINAL_SIGMA      0x3c2 /* its capital is that of the other sigma */
#define STEMMED_SIZE_MAX 64u   /* a longer word is its own stem */

/* clang-format off */
#define WORD(text) {text, sizeof(text) - 1}
static const struct kvs_slice USUAL_STOP_WORDS[] = { /* sorted */
    WORD("a"), WORD("an"), WORD("and"), WORD("are"), WORD("as"), WORD("at"), WORD("be"),
    WORD("but"), WORD("by"), WORD("for"), WORD("if"), WORD("in"), WORD("into"), WORD("is"),
    WORD("it"), WORD("no"), WORD("not"), WORD("of"), WORD("on"), WORD("or"), WORD("such"),
    WORD("that"), WORD("the"), WORD("their"), WORD("then"), WORD("there"), WORD("these"),
    WORD("they"), WORD("this"), WORD("to"), WORD("was"), WORD("will"), WORD("with")};
/* clang-format on */

struct kvs_slice blanks_trim(struct kvs_slice text)
{
    while (text.len > 0 && is_blank(text.ptr[0])) {
        text = slice_from(text, 1);
    }
    while (text.len > 0 && is_blank(text.ptr[text.len - 1])) {
        text.len--;
    }
    return text;
}

struct kvs_slice word_take(struct kvs_slice *text)
{
    struct kvs_slice word = {text->ptr, 0};

    while (word.len < text->len) {
        if (is_word_byte(text->ptr[word.len])) {
            word.len++;
        } else if (text->ptr[word.len] == '\\' && word.len + 1 < text->len) {
            word.len += 2;
        } else {
            break;
        }
    }
    *text = slice_from(*text, word.len);
    return word;
}

/* Writes what takes the place of a character, and returns how many those are. */
typedef utf8proc_ssize_t case_fn(utf8proc_int32_t character, utf8proc_int32_t to[FOLDED_MAX]);

static utf8proc_ssize_t character_fold(utf8proc_int32_t character, utf8proc_int32_t to[FOLDED_MAX])
{
    return utf8proc_decompose_char(character, to, FOLDED_MAX, UTF8PROC_CASEFOLD, NULL);
}

/* In Unicode's full mapping, only one lower case has two characters: an i that keeps its dot. */
static utf8proc_ssize_t character_lower(utf8proc_int32_t character, utf8proc_int32_t to[FOLDED_MAX])
{
    if (character == DOTTED_CAPITAL_I || character == FINAL_SIGMA) {
        return character_fold(character, to);
    }
    to[0] = utf8proc_tolower(character);
    return 1;
}

/* Appends the first character, which is not ASCII, and returns its size. A byte that is not UTF-8
 * stays as it is. */
static size_t character_append(struct kvs_buf *to, struct kvs_slice text, case_fn *change)
{
    utf8proc_int32_t character, changed[FOLDED_MAX];
    utf8proc_ssize_t size, count = 0;
    char bytes[4];

    size = utf8proc_iterate((const utf8proc_uint8_t *)text.ptr, (utf8proc_ssize_t)text.len,
                            &character);
    if (size > 0) {
        count = change(character, changed);
    }
    if (count <= 0 || count > FOLDED_MAX) {
        kvs_buf_append(to, text.ptr, 1);
        return 1;
    }
    for (utf8proc_ssize_t i = 0; i < count; i++) {
        kvs_buf_append(to, bytes, kvs_utf8_put((uint32_t)changed[i], bytes));
    }
    return (size_t)size;
}

static void changed_append(struct kvs_buf *to, struct kvs_slice text, case_fn *change)
{
    while (text.len > 0) {
        char *room = kvs_buf_reserve(to, text.len);
        size_t len = 0;

        if (room == NULL) {
            return;
        }
        for (; len < text.len && (unsigned char)text.ptr[len] < 0x80; len++) {
            char c = text.ptr[len];

            room[len] = c >= 'A' && c <= 'Z' ? (char)(c | 0x20) : c;
        }
        to->len += len;
        text = slice_from(text, len);
        if (text.len > 0) {
            text = slice_from(text, character_append(to, text, change));
        }
    }
}

void lower_append(struct kvs_buf *to, struct kvs_slice text)
{
    changed_append(to, text, character_lower);
}

void fold_append(struct kvs_buf *to, struct kvs_slice text)
{
    changed_append(to, text, character_fold);
}

void word_append(struct kvs_buf *to, struct kvs_slice text)
{
    while (text.len > 0) {
        size_t begin = text.ptr[0] == '\\' && text.len > 1 ? 1 : 0, end = begin + 1;

        while (end < text.len && text.ptr[end] != '\\') {
            end++;
        }
        lower_append(to, kvs_slice(text.ptr + begin, end - begin));
        text = slice_from(text, end);
    }
}

/* ---- stems ----------------------------------------------------------------------------------- */

int language_find(struct step *s, struct kvs_slice name, const char **ret)
{
    const char *const *all = sb_stemmer_list();
    int index = word_among(name, all);

    if (index < 0) {
        return refuse(s, "ERR kvs does not support the LANGUAGE '%.*s'", SHOWN(name));
    }
    *ret = all[index];
    return 1;
}

int word_stem(struct step *s, const char *language, struct kvs_slice word, struct kvs_slice *ret)
{
    const sb_symbol *stem = NULL;

    *ret = word;
    if (word.len > STEMMED_SIZE_MAX || !kvs_utf8_valid(word)) {
        return 1;
    }
    if (s->stemmer != NULL && s->language != language) {
        sb_stemmer_delete(s->stemmer);
        s->stemmer = NULL;
    }
    if (s->stemmer == NULL) {
        s->stemmer = sb_stemmer_new(language, NULL);
        s->language = language;
    }
    if (s->stemmer != NULL) {
        stem = sb_stemmer_stem(s->stemmer, (const sb_symbol *)word.ptr, (int)word.len);
    }
    if (stem == NULL) {
        return refuse(s, "OOM the server has no memory to find the stem of a word");
    }
    if (sb_stemmer_length(s->stemmer) > 0) {
        *ret = kvs_slice((const char *)stem, (size_t)sb_stemmer_length(s->stemmer));
    }
    return 1;
}

/* ---- stop words ------------------------------------------------------------------------------ */

int stop_words_prepare(struct step *s, struct schema *schema)
{
    size_t count = (size_t)(schema->stop_words.end - schema->stop_words.at);
    struct kvs_slice *all = step_alloc(s, count, sizeof *all);

    if (all == NULL) {
        return 0;
    }
    for (size_t i = 0; i < count; i++) {
        kvs_buf_clear(&s->word);
        lower_append(&s->word, schema->stop_words.at[i]);
        if (!step_check(s, &s->word) || !step_keep(s, kvs_buf_slice(&s->word), &all[i])) {
            return 0;
        }
    }
    qsort(all, count, sizeof *all, slices_compare);
    schema->lowered_stop_words = all;
    return step_spend(s, 8 * count);
}

int is_stop_word(const struct schema *schema, struct kvs_slice word)
{
    const struct kvs_slice *all = USUAL_STOP_WORDS;
    size_t count = KVS_ARRAY_COUNT(USUAL_STOP_WORDS);

    if (schema->stop_words.at != NULL) {
        all = schema->lowered_stop_words;
        count = (size_t)(schema->stop_words.end - schema->stop_words.at);
    }
    return bsearch(&word, all, count, sizeof *all, slices_compare) != NULL;
}
