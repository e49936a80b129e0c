// A link is a hidden member of an open block, through which another block of the process calls it. So no package
// imports another. Each link has one reader, which knows what to do for an application's own object without the link.
// docs/contributing/architecture.md lists the writers and the readers.

export const IDENTITY_LINK: unique symbol = Symbol.for('leastwise.identity.link')
export const SECRETS_LINK: unique symbol = Symbol.for('leastwise.secrets.link')
export const TOKENS_LINK: unique symbol = Symbol.for('leastwise.tokens.link')

/** Raise this number when a member of any link changes. */
export const LINK_VERSION = 3

export interface Link {
  readonly version: typeof LINK_VERSION
}

/**
 * Refuses a block whose link has another form, because a missing member could skip a check in silence.
 *
 * @param argument - The call and the name of the block, for the message.
 */
export function checkLinkVersion(argument: string, link: { readonly version?: unknown } | undefined): void {
  if (link === undefined || link.version === LINK_VERSION) return
  throw new TypeError(`${argument} is from another release of Leastwise; install all its packages in one version`)
}

/** The reason with which a caller aborts a request because its next one must differ. It is no fault of the server. */
export const OUTDATED: unique symbol = /* @__PURE__ */ Symbol.for('leastwise.outdated')

/** How a message travels. The sender must also work if the identity ignores these options. */
export interface SendOptions {
  /** Gets the size of each part of the response when it arrives. */
  readonly onBytes?: (count: number) => void
  /** Side requests share their connections only with each other, so they never take the connection of a long poll. */
  readonly isSideRequest?: boolean
  /**
   * With this callback, the server may send heartbeats in place of responses without news. `isServerLeft` says that
   * another request of this identity has switched to another server.
   */
  readonly onHeartbeat?: ((isServerLeft?: boolean) => void) | undefined
  /** Is called if the server ends the connection with its response, as it does when it stops. */
  readonly onLastResponse?: () => void
}

/** The content of a service's files, by their names. */
export type ServiceFiles = Readonly<Record<string, string | Uint8Array>>

interface ServiceListeners {
  /** Ends the renewals and the evictions. */
  readonly signal: AbortSignal
  /** Ends only the renewals, which the server refuses after a release. */
  readonly released: AbortSignal
  /** Gets all files after each change of one. It must not reject. */
  readonly onFiles: (files: ServiceFiles) => Promise<void>
  readonly report: (error: unknown) => void
}

/** What a result of `openIdentity` offers to `receiveSecrets`. */
export interface IdentityLink extends Link {
  /** The directory with the key. No program of a task may see it. */
  readonly directory: string | undefined
  /** The identity's original method. If the public one differs from it, the application has wrapped that method. */
  readonly updateEvictions: unknown
  /** Rises when a manager that this identity has called is evicted or demoted. Its answers may then be forged. */
  readonly countEvictedServers: () => number
  /** Returns the certificate and the roots as one text, which changes with either of them. */
  readonly credentials: () => string
  /** Notes that the server has no newer list of evictions. */
  readonly confirmList: () => void
  /** Lets a renewal that is due soon use the free connection between two polls. It waits only briefly. */
  readonly renewIfDueSoon: () => Promise<void>
  /** Sends a message to {@link SecretsLink.answer} on the server. Only an identity with `url` has it. */
  readonly askSecrets: ((message: object, signal: AbortSignal, options?: SendOptions) => Promise<string>) | undefined
  /** Keeps the files of a grant's service current. Only an identity with `url` has it. */
  readonly keepService: ((grantId: string, listeners: ServiceListeners) => void) | undefined
}

/** The service of a grant, for one certificate. */
export interface HeldService {
  readonly taskId: string
  readonly service: string
  readonly serviceLifetimeMs: number
  /** Reads the store, and throws if the grant has ended. No certificate may leave without this check. */
  readonly checkStillHeld: () => Promise<void>
}

/** What a result of `openSecrets` offers to `serveHttps`. */
export interface SecretsLink extends Link {
  readonly clusterId: string
  /** Reads the new records of the secrets' store. */
  readonly sync: () => Promise<unknown>
  /** Throws unless this node has held this grant, with a service, at the last read. Call it once for each request. */
  readonly serviceOf: (nodeId: string, grantId: string) => Promise<HeldService>
  /** The node is verified, and its message is not. The signal ends a wait early. `from` is the client's address. */
  readonly answer: (
    nodeId: string,
    message: Readonly<Record<string, unknown>>,
    signal: AbortSignal,
    from?: string,
    /** Tells the client that it has no news. Returns false if the client needs a response instead. */
    sendHeartbeat?: () => boolean,
  ) => Promise<string>
}

/**
 * What a result of `openJoinTokens` offers to `serveHttps`. The member is a function that returns this link, because an
 * application may bind each member of the tokens as a method.
 */
export interface TokensLink extends Link {
  /** Reads the store. */
  readonly sync: () => Promise<void>
  /** Returns the roots that the tokens name, in PEM. */
  readonly bundle: () => Uint8Array
}
