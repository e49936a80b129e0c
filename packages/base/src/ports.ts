/** The time, and a way to wait. */
export interface Clock {
  /** Returns epoch milliseconds. */
  readonly now: () => number
  /** Resolves after `ms`. Rejects with `signal.reason` as soon as the signal aborts. */
  readonly sleep: (ms: number, options: { readonly signal: AbortSignal }) => Promise<void>
}

/** Cryptographically strong random bytes. */
export interface RandomSource {
  /** Returns a new array, which the caller owns. */
  readonly bytes: (length: number) => Uint8Array<ArrayBuffer>
}

/** A hash function. */
export interface Digest {
  /** Returns the SHA-256 (FIPS 180-4) of the data in a new array of 32 bytes. */
  readonly sha256: (data: Uint8Array) => Uint8Array<ArrayBuffer>
}

/** A key that wraps other keys: an unlock key, a passphrase, a KMS, an HSM. */
export interface KeyWrapper {
  /** Names the wrapping key. The id is stored unencrypted, so it must reveal nothing about the key. */
  readonly id: string
  /** Set if wrapping needs no secret, as for age recipients. Any party can then forge a wrapped key. */
  readonly isPublic?: true
  /** Encrypts `key`, so that only this wrapper can decrypt it. */
  readonly wrap: (key: Uint8Array) => Uint8Array<ArrayBuffer> | Promise<Uint8Array<ArrayBuffer>>
  /** Returns the key, or `null` if this wrapper did not make `wrapped`. Throws only if the key holder fails. */
  readonly unwrap: (wrapped: Uint8Array) => Uint8Array<ArrayBuffer> | null | Promise<Uint8Array<ArrayBuffer> | null>
}

/**
 * A state machine without input, output, clock or randomness.
 *
 * The host stores the events of `decide` and passes them to `evolve`. Replaying them gives the same state again.
 */
export interface Decider<State, Command, Event> {
  /** The state before the first event. */
  readonly initial: State
  /** Returns the events of a command as plain data, or throws the package's coded error. Changes nothing. */
  readonly decide: (state: State, command: Command) => readonly Event[]
  /** Returns the state after an event. Never changes `state`, and never fails on an event that `decide` gave for it. */
  readonly evolve: (state: State, event: Event) => State
}
