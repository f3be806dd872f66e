// Limits for stack files, as listed in docs/reference/limits.md. If a stack exceeds a limit, the error names that limit.

/** The size of one stack file. Typical files are a hundred times smaller. */
export const MAX_FILE_BYTES = 256 * 1024;
/** All YAML and variable files together, counted every time they are included or extended. */
export const MAX_STACK_BYTES = 512 * 1024;
/** Tokens in one file: enough for five thousand lines of `key: value`. */
export const MAX_TOKENS = 40_000;
/** The nesting depth of mappings and lists, including aliases. */
export const MAX_DEPTH = 50;
/** Keys, items and scalars of one file with all aliases expanded. */
export const MAX_VALUES = 100_000;
export const MAX_SERVICES = 1_000;
/** Values that the services of one file inherit with `extends`. */
export const MAX_EXTENDED_VALUES = 50_000;
/** Items of one list, with port ranges expanded. */
export const MAX_ITEMS = 10_000;
/** All files of a stack, including included and extended ones, variables, configs and secrets. */
export const MAX_FILES = 500;
/** The nesting depth of `include` and `extends`. */
export const MAX_CHAIN = 20;
/** The length of one string after its variables are replaced. */
export const MAX_TEXT_LENGTH = 1024 * 1024;
/** The total length of all strings with variables in one YAML document, after the variables are replaced. */
export const MAX_FILLED_LENGTH = 8 * 1024 * 1024;
