import { ca, tokens } from './blocks.mjs'

export async function join(csr, token) {
  const node = await tokens.redeem(token, { csr })
  const certificate = await ca.sign(csr, node)
  // The token may have been revoked while the CA signed.
  await tokens.redeem(token, { csr })
  return certificate
}
