export { type ConsoleHandler, type ConsoleOptions, createConsole } from './create-console.ts'
export type { ConsoleManager } from './ports.ts'
