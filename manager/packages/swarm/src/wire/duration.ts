import { type MessageSender, malformedFieldError } from './fields.ts'

/** Seconds and nanoseconds, the form of durations and timestamps in protocol messages. */
interface SecondsAndNanos {
  readonly seconds: bigint
  readonly nanos: number
}

/**
 * Converts a duration or a timestamp, in whole milliseconds, to its wire form. Nanoseconds of timestamps are never
 * negative.
 */
export function toWireDuration(ms: number): { readonly seconds: bigint; readonly nanos: number } {
  const whole = Math.trunc(ms)
  const seconds = Math.trunc(whole / 1000)
  return { seconds: BigInt(seconds), nanos: (whole - seconds * 1000) * 1_000_000 }
}

/** The largest number of seconds that is still a safe integer after conversion to milliseconds. */
const MAX_SAFE_DURATION_SECONDS = BigInt(Math.trunc(Number.MAX_SAFE_INTEGER / 1000) - 1)

/** Converts a duration or a timestamp to milliseconds. An absent value is 0. */
export function wireDurationToMs(wire: SecondsAndNanos | undefined, sender: MessageSender): number {
  if (wire === undefined) return 0
  if (wire.seconds > MAX_SAFE_DURATION_SECONDS || wire.seconds < -MAX_SAFE_DURATION_SECONDS)
    throw malformedFieldError(sender, 'duration or instant')
  return Number(wire.seconds) * 1000 + Math.trunc(wire.nanos / 1_000_000)
}
