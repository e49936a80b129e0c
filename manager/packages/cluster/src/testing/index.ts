export { createManualClock, type ManualClock } from '@leastwise/base/node/manual-clock.ts'
export { checkStore } from '@leastwise/storage/stores/check-store.ts'
export { createTestbed, type Testbed } from './testbed.ts'
