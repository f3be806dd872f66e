/* The limits for a layer, because its author controls all of these values. */
#ifndef SKEP_UNPACK_LIMITS_H
#define SKEP_UNPACK_LIMITS_H

#define BLOCK_BYTES 512
/* The largest public images have about 300 000 files in a layer. */
#define MAX_ENTRIES 2000000ULL
#define MAX_LAYER_BYTES (64ULL << 30)
/*
 * The maximum ratio of a tar to its compressed form, and the size up to which tars may exceed it. Zeros with gzip have
 * a ratio of 1029:1.
 */
#define MAX_RATIO 1000
#define FREE_RATIO_BYTES (512ULL << 20)
/* The parts of one sparse file. */
#define MAX_SPARSE_PARTS (1U << 18)
/* Files with content that are replaced later in the same layer. They are kept to reproduce the tar. */
#define MAX_KEPT 100000U
/* Well below PATH_MAX, so that files can also be accessed and removed by their path in the store. */
#define MAX_PATH_BYTES 3000
#define MAX_COMPONENT_BYTES 255
#define MAX_DEPTH 128
/* The target of a symbolic link is not a path here, but the kernel accepts at most PATH_MAX - 1 bytes. */
#define MAX_LINK_TEXT_BYTES 4095
/* One PAX header or long name of GNU. */
#define MAX_EXTENSION_BYTES (1U << 20)
#define MAX_EXTENSIONS_PER_ENTRY 16
#define MAX_XATTRS_PER_ENTRY 64
#define MAX_XATTR_NAME_BYTES 255
#define MAX_XATTR_VALUE_BYTES 65536
/* The total length of the names of folders whose modification times are set at the end. */
#define MAX_REMEMBERED_BYTES (128U << 20)

#endif
