/** Provides the current time and timers. Tests can replace it with a manual clock. */
export interface Clock {
  /** Returns the current time in epoch milliseconds. */
  readonly now: () => number
  /**
   * Returns milliseconds since any fixed instant. Setting the time does not change this clock, and it may stand still
   * while the machine is suspended. The default is `now`.
   */
  readonly monotonic?: () => number
  /** Resolves after `ms`. Rejects with `signal.reason` as soon as the signal aborts. */
  readonly sleep: (ms: number, options: { readonly signal: AbortSignal }) => Promise<void>
}

/** A source of cryptographically strong random bytes. */
export interface RandomSource {
  /** Returns `length` random bytes in a new array, which the caller owns. */
  readonly bytes: (length: number) => Uint8Array<ArrayBuffer>
}

/** An implementation of SHA-256. */
export interface Digest {
  /** Returns the SHA-256 (FIPS 180-4) of the data in a new array of 32 bytes. */
  readonly sha256: (data: Uint8Array) => Uint8Array<ArrayBuffer>
}

/** Encrypts and decrypts other keys, for example with an unlock key, a passphrase, a KMS or an HSM. */
export interface KeyWrapper {
  /** Names the wrapping key. The id is stored unencrypted, so it must reveal nothing about the key. */
  readonly id: string
  /** Set if wrapping needs no secret, as for age recipients. Any party can then forge a wrapped key. */
  readonly isPublic?: true
  /** Encrypts `key`, so that only this wrapper can decrypt it. */
  readonly wrap: (key: Uint8Array) => Uint8Array<ArrayBuffer> | Promise<Uint8Array<ArrayBuffer>>
  /**
   * Decrypts a result of `wrap`. Returns `null` if this wrapper did not create `wrapped`. Throws only if the key's
   * holder, such as a KMS, fails. The caller does not change the result, so a wrapper may cache it.
   */
  readonly unwrap: (wrapped: Uint8Array) => Uint8Array<ArrayBuffer> | null | Promise<Uint8Array<ArrayBuffer> | null>
}

/**
 * A pure state machine: it uses no I/O, clock or randomness. `decide` turns a command into events, and `evolve` applies
 * an event to the state.
 *
 * The application stores the events of `decide` and passes them to `evolve`. Replaying them gives the same state again.
 */
export interface Decider<State, Command, Event> {
  /** The state before the first event. */
  readonly initial: State
  /** Returns the events of a command as plain data, or throws the package's coded error. Changes nothing. */
  readonly decide: (state: State, command: Command) => readonly Event[]
  /** Returns the state after an event. Never changes `state`, and never fails on an event that `decide` gave for it. */
  readonly evolve: (state: State, event: Event) => State
}
