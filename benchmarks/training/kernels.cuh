// Precedes each source of kernels, so that it compiles as CUDA and as plain C++.

#ifdef __CUDACC__
#define KERNEL(name, ...) extern "C" __global__ void name(int count, __VA_ARGS__)
#define EACH(i) \
    for (int i = blockIdx.x * blockDim.x + threadIdx.x, once = 1; once && i < count; once = 0)
#define PART __device__ __forceinline__
#else
#include <math.h>
#define KERNEL(name, ...) extern "C" void name(int count, __VA_ARGS__)
#define EACH(i) for (int i = 0; i < count; i++)
#define PART static inline
PART float rsqrtf(float x) { return 1 / sqrtf(x); }
#endif
#define IN(type) const type* __restrict__
#define OUT(type) type* __restrict__

PART float clip(float x, float low, float high) { return fminf(fmaxf(x, low), high); }
