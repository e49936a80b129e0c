// What managers and workers agree on. Nothing here depends on gRPC, so the unit tests need no network.
import { X509Certificate } from 'node:crypto'
import type { Role } from 'leastwise/identity'
import type { IdentityClients, Store } from 'leastwise/identity/node'

export type Method = 'Join' | 'Renew' | 'List' | 'Tasks' | 'Operate'
export type Message = Readonly<Partial<Record<'token' | 'csr' | 'command', string>>>

/** Returns the verified sender of a call. It throws if the sender is no member, or lacks the role. */
export type Sender = (role?: Role) => { readonly nodeId: string; readonly role: Role }
export type Handlers = Readonly<Record<Method, (message: Message, sender: Sender) => Promise<string>>>

/** Calls a method of any manager. A refusal is an error with the manager's code. */
export type Call = (via: IdentityClients, method: Method, message: Message) => Promise<string>

/** The place of a machine's own identity: a directory, or a store in tests. */
export type Home = { readonly directory: string } | { readonly store: Store }

/** A short name for the first root of a trust bundle. */
export const rootName = (pem: string): string => new X509Certificate(pem).fingerprint256.replaceAll(':', '').slice(0, 8)

export const codeOf = (error: unknown): string => (error as { code?: string }).code ?? 'BAD_REQUEST'
