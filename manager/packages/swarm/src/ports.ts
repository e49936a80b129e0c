export type { Clock, Digest, RandomSource } from '@leastwise/base'
