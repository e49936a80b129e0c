const WRONG_CIPHERTEXT = /invalid ciphertext|message authentication failed/

export async function transit(path, body) {
  const response = await fetch(`${process.env.VAULT_ADDR}/v1/transit/${path}`, {
    method: body ? 'POST' : 'GET',
    body: JSON.stringify(body),
    headers: { 'x-vault-token': process.env.VAULT_TOKEN },
    signal: AbortSignal.timeout(10_000),
  })
  const text = await response.text()
  if (response.ok) return JSON.parse(text).data
  throw new Error(`Vault answered ${response.status}: ${text}`)
}

export const vaultWrapper = (name) => ({
  id: `vault-${name}`,
  async wrap(key) {
    const plaintext = Buffer.from(key).toString('base64')
    const { ciphertext } = await transit(`encrypt/${name}`, { plaintext })
    return Buffer.from(ciphertext)
  },
  async unwrap(wrapped) {
    const ciphertext = Buffer.from(wrapped).toString()
    try {
      const { plaintext } = await transit(`decrypt/${name}`, { ciphertext })
      return Buffer.from(plaintext, 'base64')
    } catch (error) {
      if (WRONG_CIPHERTEXT.test(error.message)) return null
      throw error
    }
  },
})
