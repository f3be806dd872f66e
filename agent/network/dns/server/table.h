/* The keys and values that the daemon writes. ../README.md describes them. */
#ifndef SKEP_DNS_TABLE_H
#define SKEP_DNS_TABLE_H

#include "system.h"

#define TABLE_FILE "table"

/* Reads what has changed, which ends the life of all values. Returns false if the file was removed. */
bool table_refresh(void);
/* Returns the value of the formatted key, or NULL. */
__attribute__((format(printf, 1, 2))) const char *table_find(const char *format, ...);
/* Copies the next word of a value, which may be NULL. Returns false at its end, or if the word is too long. */
bool next_word(const char **value, char *word, size_t size);

#endif
