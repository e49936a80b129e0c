export { checkStore, createManualClock, type ManualClock } from '@leastwise/identity/node/internal'
export { createTestbed, type Testbed } from './testbed.ts'
