export { checkStore } from './check-store.ts'
export { createManualClock, type ManualClock } from './manual-clock.ts'
export { createTestbed, type Testbed } from './testbed.ts'
