import type { ClockSkew } from '@leastwise/identity'
import type { NetworkKey, NodeCredentials } from '@leastwise/swarm'
import type { NodeAnnouncement } from '../../contract/events.ts'

/**
 * The version of the protocol between a node's processes. Processes with different versions cannot share a node. Adding
 * a kind of message does not need a new version.
 */
export const PROTOCOL_VERSION = 1

/** A change of the node's state. A new follower gets the last one of each type. */
export type NodeStateUpdate =
  | { readonly type: 'identity'; readonly credentials: NodeCredentials }
  /** `view` is the form of the file `evictions`. */
  | { readonly type: 'evictions'; readonly view: Uint8Array }
  | { readonly type: 'former-roots'; readonly drain: boolean }
  | { readonly type: 'clock'; readonly skew: ClockSkew | null }
  | { readonly type: 'network-keys'; readonly keys: readonly NetworkKey[] }

/** The outcome of a request for a secret. Without `value` and `error`, the holder is closing. */
export interface SecretAnswer {
  readonly type: 'secret'
  readonly id: number
  readonly value?: Uint8Array
  readonly error?: { readonly name: string; readonly code: string; readonly message: string }
}

interface Hello {
  readonly type: 'hello'
  readonly protocol: number
}

/** What the process that holds the session sends. */
export type SessionHolderMessage =
  | Hello
  | SecretAnswer
  | NodeStateUpdate
  | { readonly type: 'event'; readonly event: NodeAnnouncement }

/** `get` asks for one value. `next` begins a watch, or asks for its next value. `cancel` ends either. */
export type SecretRequest =
  | { readonly type: 'get' | 'next'; readonly id: number; readonly name: string }
  | { readonly type: 'cancel'; readonly id: number }

/** What a process that follows the holder sends. */
export type FollowerMessage = Hello | SecretRequest
