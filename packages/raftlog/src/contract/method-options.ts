// The checks of the options that the methods of a log take. Each implementation of the log uses them.

import { ANYTHING, copyArgument, FUNCTION, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import { BIGINT, SIGNAL } from '../port-rules.ts'
import type { AppendOptions, EntryRange, RotationOptions } from './sealed-log.ts'

const APPEND_OPTIONS: Rules<AppendOptions> = {
  term: optional(BIGINT),
  at: optional(BIGINT),
  state: optional(OBJECT),
  signal: SIGNAL,
}
/** `to` may also be a number, such as `Infinity`. `toLastIndex` checks it. */
const ENTRY_RANGE: Rules<EntryRange> = { from: optional(BIGINT), to: ANYTHING, signal: SIGNAL }
const ROTATION_OPTIONS: Rules<RotationOptions> = { snapshot: FUNCTION, signal: SIGNAL }

type InstallOptions = Pick<AppendOptions, 'state'>

export const readAppendOptions = (options: AppendOptions = {}): AppendOptions =>
  readOptions('log.append', options, APPEND_OPTIONS)

export const readInstallOptions = (options: InstallOptions = {}): InstallOptions =>
  readOptions('log.installSnapshot', options, { state: APPEND_OPTIONS.state })

export const readEntryRange = (range: EntryRange = {}): EntryRange => readOptions('log.entries', range, ENTRY_RANGE)

export const readRotationOptions = (call: string, options: RotationOptions): RotationOptions =>
  readOptions(call, copyArgument(options), ROTATION_OPTIONS)
