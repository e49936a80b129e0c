import type { OperatorRequest } from '../contract/operator-request.ts'

/** A request of this process to its own manager. */
export const requestOf = (
  body: object,
  bytes?: Uint8Array,
  query: Readonly<Record<string, string>> = {},
): OperatorRequest => ({
  query: new URLSearchParams(query),
  bytes: bytes ?? new Uint8Array(),
  body: () => body as Readonly<Record<string, unknown>>,
})
