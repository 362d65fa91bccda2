// Lets a RocksDB that GCC 12 compiled run with the libstdc++ of GCC 11. rocksdb-cache.sh includes this file before RocksDB's sources.
//
// GCC 12 added a second version of std::condition_variable::wait, through which pthread_cancel can unwind. Raftsman cancels no threads, so
// this selects the first version, which newer libraries also export.
#include <version>

#if defined(__GLIBC__) && defined(_GLIBCXX_SYMVER_GNU) && _GLIBCXX_RELEASE >= 12
__asm__(".symver _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE,"
        "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE@GLIBCXX_3.4.11");
#endif
