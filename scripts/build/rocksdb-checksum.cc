// Every byte of the log passes CRC-32C twice. RocksDB either computes it by tables, or is compiled for processors that have an
// instruction for it and ends on others, as on the plain ones of many virtual machines. So rocksdb-cache.sh compiles it both ways, the
// quick one into a namespace of its own, and the processor is asked when the program starts.
#include "util/crc32c.cc"

namespace rocksdb_sse42::crc32c {
uint32_t Extend(uint32_t crc, const char* bytes, size_t size);
}

[[maybe_unused]] static const bool is_quick = [] {
    __builtin_cpu_init();
    if (!__builtin_cpu_supports("sse4.2") || !__builtin_cpu_supports("pclmul")) return false;
    rocksdb::crc32c::ChosenExtend = rocksdb_sse42::crc32c::Extend;
    return true;
}();
