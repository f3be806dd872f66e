# Builds build/trim-heap.node. It links no library and so names no version of one: it uses the C library of Node.js.
CC ?= gcc
OUTPUT = ../../build

$(OUTPUT)/trim-heap.node: trim_heap.c Makefile
	mkdir -p $(OUTPUT)
	$(CC) -std=c11 -Wall -Wextra -Werror -O2 -fPIC -fno-stack-protector -shared -nostdlib -Wl,-z,now,-z,relro -s \
		-o $@.$$$$ trim_heap.c && mv -f $@.$$$$ $@
