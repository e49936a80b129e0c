// Tokens, keys and ids as values, without disk, clock or network. `openJoinTokens` is in `node/index.ts`.

// Join tokens
export { type JoinToken, type ParsedJoinToken, parseJoinToken } from './join-token.ts'
export { TokenSecret } from './token-secret.ts'
export type { Redemption, TokenRecord } from './registry/registry-state.ts'
export type { Role } from './role.ts'

// Unlock keys and ids
export { createUnlockKey, formatUnlockKey, parseUnlockKey, UnlockKey } from './unlock-key.ts'
export { createId, type Id } from './id.ts'

// Find leaked tokens and keys in a text
export { findLeaks, type Leak } from './extras/leak-scanner/leak-scanner.ts'
export { redact } from './extras/leak-scanner/leak-redaction.ts'

// Errors and ports
export { TOKEN_ERROR_CODES, TokenError, type TokenErrorCode } from './errors.ts'
export type { Digest, RandomSource } from './ports.ts'

// The other names of `parts.ts`, for programs that import them from here
export * from './deprecated.ts'
