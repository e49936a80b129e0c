// A token's id ties a node, an audit event and a running join to that token. An invalid id is left out, and fails no join.

const MAX_TOKEN_ID_LENGTH = 128

/**
 * Returns the public id of a token from a grant or from a refusal. An application's own `redeem` may give anything
 * there.
 */
export function tokenIdIn(result: unknown): string | undefined {
  const { tokenId } = Object(result) as { readonly tokenId?: unknown }
  return typeof tokenId === 'string' && tokenId.length <= MAX_TOKEN_ID_LENGTH ? tokenId : undefined
}
