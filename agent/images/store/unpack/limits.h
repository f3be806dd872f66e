/* Limits for a layer. Layers are untrusted input, so every size and count is bounded. */
#ifndef SKEP_UNPACK_LIMITS_H
#define SKEP_UNPACK_LIMITS_H

#define BLOCK_BYTES 512
/* The largest public images have about 300 000 files in a layer. */
#define MAX_ENTRIES 2000000ULL
#define MAX_LAYER_BYTES (64ULL << 30)
/* The highest compression ratio for tars above RATIO_EXEMPT_BYTES; just below the 1029:1 of gzip for all zeros. */
#define MAX_RATIO 1000
#define RATIO_EXEMPT_BYTES (512ULL << 20)
/* The limit for the data regions of one sparse file. */
#define MAX_SPARSE_PARTS (1U << 18)
/* The limit for files that a later entry of the same layer replaces. They are kept to reproduce the tar. */
#define MAX_KEPT 100000U
/* Well below PATH_MAX, so that files can also be accessed and removed by their path in the store. */
#define MAX_PATH_BYTES 3000
#define MAX_COMPONENT_BYTES 255
#define MAX_DEPTH 128
/* The kernel accepts at most PATH_MAX - 1 bytes as the target of a symbolic link. */
#define MAX_LINK_TEXT_BYTES 4095
/* The size limit for one PAX header or GNU long name. */
#define MAX_EXTENSION_BYTES (1U << 20)
#define MAX_EXTENSIONS_PER_ENTRY 16
#define MAX_XATTRS_PER_ENTRY 64
#define MAX_XATTR_NAME_BYTES 255
#define MAX_XATTR_VALUE_BYTES 65536
/* The total length of the names of folders whose modification times are set at the end. */
#define MAX_REMEMBERED_BYTES (128U << 20)

#endif
