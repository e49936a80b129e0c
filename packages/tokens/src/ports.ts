export type { Decider, Digest, RandomSource } from '@leastwise/base'
