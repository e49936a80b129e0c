// An entry point of its own, so that only a program that moves its blocks loads this code.
export { runMove } from './run-move.ts'
