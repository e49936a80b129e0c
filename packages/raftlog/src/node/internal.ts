// What the other packages of this repository import. No installed manifest has this entry point.

export { createLogRecovery } from './log-recovery.ts'
export * from './parts.ts'
export { openReopenableLog, type ReopenableLog } from './reopenable-log.ts'
