// Holds a task back until its keeper exists. A task without the parent-death signal has a keeper, which needs the
// task's pid. If this process were killed between the two starts, the task would outlive it.
//
// The gate is a further pipe of the task. Its wrapper reads one line from it, closes it, and starts the program. A
// task with ten streams, or on a system without a shell, has no gate, and is unguarded for that moment.

import type { ChildProcess, StdioOptions } from 'node:child_process'
import type { Duplex } from 'node:stream'

const STANDARD_STREAMS = 3
/** A shell names only descriptors below 10. */
const LAST_DESCRIPTOR = 9

/** Returns the streams as a list with at least the three standard ones. */
export function listStreams(stdio: StdioOptions): Exclude<StdioOptions, string> {
  const streams = typeof stdio === 'string' ? [stdio, stdio, stdio] : [...stdio]
  while (streams.length < STANDARD_STREAMS) streams.push(undefined)
  return streams
}

/** Returns the first descriptor after the task's streams, or `undefined` if a shell could not name that descriptor. */
export function descriptorForGate(stdio: StdioOptions): number | undefined {
  const { length } = listStreams(stdio)
  return length <= LAST_DESCRIPTOR ? length : undefined
}

/** Returns the streams with a pipe at the descriptor `gate`. All other streams stay as they are. */
export function withGate(stdio: StdioOptions, gate: number): StdioOptions {
  const streams = listStreams(stdio)
  streams[gate] = 'pipe'
  return streams
}

/** Lets the task start its program, and removes the gate from the streams that the application sees. */
export function openGate(child: ChildProcess, gate: number): void {
  // A child that could not be started for lack of descriptors has no streams.
  if (child.pid === undefined) return
  const [pipe] = child.stdio.splice(gate, 1) as (Duplex | null | undefined)[]
  // A wrapper that has ended cannot read the line. Its exit code reports that.
  pipe?.on('error', () => undefined)
  pipe?.end('\n', () => pipe.destroy())
}
