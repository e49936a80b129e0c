// What the other packages of this repository import. No installed manifest has this entry point.

export * from './index.ts'
