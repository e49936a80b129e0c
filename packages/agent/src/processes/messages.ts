import type { NodeAnnouncement } from '@leastwise/contract'
import type { ClockSkew } from '@leastwise/identity'
import type { NetworkKey, NodeCredentials } from '@leastwise/swarm'
import type { Credential, CredentialName, IdentityView } from '../identities/identity-source.ts'
import type { NodeSettings, SignedManagers } from '../settings/node-settings.ts'

/**
 * The version of the protocol between a node's processes. Processes with different versions cannot share a node. Adding
 * a kind of message does not need a new version.
 */
const PROTOCOL_VERSION = 1

export type Protocol = number | string

/**
 * Agents have a protocol name of their own, so that an agent never shares a node with a process of `openNode`. That
 * process would run the manager's commands under the agent's identity.
 *
 * With a reader key, the name also has the key's zone and root, and the option `unsealedSecrets`. So a process never
 * gets a value from a process that checks less.
 *
 * @throws TrustError `READER_KEY_INVALID`
 */
export async function protocolOf(settings: NodeSettings): Promise<Protocol> {
  const { openPrograms, readerKey, unsealedSecrets = [] } = settings
  const protocol = openPrograms === undefined ? `agent ${PROTOCOL_VERSION}` : PROTOCOL_VERSION
  if (readerKey === undefined) return protocol
  const { zone, root } = await (await import('../sealed/node-reader.ts')).openNodeReader(readerKey, settings)
  const unsealed = [...new Set(unsealedSecrets.map((name) => name.toLowerCase()))].sort()
  return JSON.stringify([protocol, zone, root, unsealed])
}

/** A change of the node's state. A process that has just connected gets the latest update of each type. */
export type NodeStateUpdate =
  /** `formerId` is the id that the node had before it joined again. */
  | { readonly type: 'identity'; readonly credentials: NodeCredentials; readonly formerId?: string }
  /** `view` is encoded in the same format as the file `evictions`. */
  | { readonly type: 'evictions'; readonly view: Uint8Array }
  | { readonly type: 'former-roots'; readonly drain: boolean }
  | { readonly type: 'duplicated-nodes'; readonly nodeIds: readonly string[] }
  | { readonly type: 'signed-managers'; readonly managers: SignedManagers }
  | { readonly type: 'time-ticket'; readonly ticket: string }
  | { readonly type: 'clock'; readonly skew: ClockSkew | null }
  | { readonly type: 'network-keys'; readonly keys: readonly NetworkKey[] }

/**
 * The answer to a request for a secret. If both `value` and `error` are absent, the process that holds the session is
 * closing.
 */
export interface SecretAnswer {
  readonly type: 'secret'
  readonly id: number
  readonly value?: Uint8Array
  readonly error?: { readonly name: string; readonly code: string; readonly message: string }
}

/** `identity-views` has an answer for each view, until `identity-cancel` or an error. */
export type IdentityRequest =
  | { readonly type: 'identity-views' | 'identity-cancel'; readonly id: number }
  | { readonly type: 'identity-obtain'; readonly id: number; readonly name: CredentialName }

export interface IdentityAnswer extends Pick<SecretAnswer, 'error' | 'id'> {
  readonly type: 'identity-answer'
  readonly value?: Credential | IdentityView
}

interface HelloMessage {
  readonly type: 'hello'
  readonly protocol: Protocol
  /** The option `join.rule` of the process that holds the session, or null. Release 0.3 does not send this field. */
  readonly rule?: string | null
  /** Whether the process that holds the session answers an {@link IdentityRequest}. Release 0.4 does not. */
  readonly servesIdentities?: boolean
}

/** A message from the process that holds the node's session to another process of the node. */
export type SessionHolderMessage =
  | HelloMessage
  | SecretAnswer
  | IdentityAnswer
  | NodeStateUpdate
  | { readonly type: 'event'; readonly event: NodeAnnouncement }

/**
 * A request for a secret. `get` asks for one value. `next` begins a watch, or asks for the next value of a watch. `env`
 * asks for the result of `secrets.env`, as JSON. `cancel` ends any of these requests.
 */
export type SecretRequest =
  | { readonly type: 'get' | 'next'; readonly id: number; readonly name: string }
  | { readonly type: 'env'; readonly id: number; readonly prefix: string }
  | { readonly type: 'cancel'; readonly id: number }

/** A message from another process of the node to the process that holds the session. */
export type FollowerMessage = HelloMessage | IdentityRequest | SecretRequest
