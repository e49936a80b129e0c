import type * as fc from 'fast-check'
import type { Model } from '../model.ts'
import type { System } from '../system.ts'

export type Command = fc.AsyncCommand<Model, System>

/** A command that can always run. Its title is what a failure prints. */
export const command = (title: string, run: (model: Model, system: System) => Promise<void>): Command => ({
  check: () => true,
  run,
  toString: () => title,
})
