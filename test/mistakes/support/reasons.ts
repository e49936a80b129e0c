// Why a mistake may still be accepted. `docs/reference/threat-model.md` tells users about each of these.

export const REASONS = {
  optional: 'The field is optional, and its absence has a documented meaning.',
  misspelt: 'The field belongs to data, such as an event, which may have further fields.',
  droppedNull: 'Null means no limit, and some stores drop a null.',
  seconds: 'A time in seconds is a valid time in milliseconds, in January 1970.',
  otherValue: 'The wrong value is valid too, and means something else.',
  unknownId: 'An unknown id is no error, so that a host can repeat a call. An empty id is such an id.',
  unseen: "The mistake is in the host's own condition, which the library cannot see.",
} as const

/** The accepted mistakes of a decision. A key is a field with its mistakes, such as `zone: omitted, undefined`. */
export type Accepted = Readonly<Record<string, keyof typeof REASONS>>

/** An optional field of a pure function. `more` has further spellings of its absence. */
export const optional = (field: string, ...more: readonly string[]): Accepted => ({
  [`${field}: ${['omitted', 'undefined', ...more].join(', ')}`]: 'optional',
  [`${field}: misspelt`]: 'misspelt',
})

export const IN_SECONDS: Accepted = { 'now: seconds': 'seconds' }

/** Why a sweep of the catalogue may leave out a place. */
export const EXCEPTIONS = {
  state: 'A state is read-only, and shares its parts with the next state. A copy would take time for each record.',
  view: 'A pure, synchronous call returns parts of its argument, and keeps nothing.',
  hostsOwn: "The call hands the host's own value back to it, and decides nothing by that value.",
  live: 'The host gives this object so that the call sees its later changes, or writes into it.',
  compared: 'The call has a copy, and only looks for a change in this object. `live-objects.slow.test.ts` reuses it.',
  signed: 'All followers get the same signed bytes, to save memory. A receiver refuses changed bytes.',
  readOnly: 'A Raft storage returns the snapshot that it holds, as its manual says. It can have a gigabyte.',
  owned: 'The call takes these bytes over, and wipes them when it is done with them.',
  handedOn: 'An authorizer gets the peer that the call then returns, so it can add fields. Later checks use a copy.',
  prepares: 'The entry itself awaits something, and makes the call only then.',
  inner: 'The runtime quotes a field of a state. Only our own calls fill in that field, and never with text.',
  lent: 'Programs compare this copy by its identity, so it is replaced only after a change. The entry checks that.',
  literal: 'The type allows only a few fixed words, so no name from a user gets there.',
  once: 'The call changes its object, so each repetition is refused.',
  passedOn: "The listener runs within the host's own call, which fails with its error.",
  asked: 'The purpose of the call is to hand out this key, token or secret.',
} as const
