// Encrypts and decrypts with age, the file format of sealed secrets. An identity is age's private key, and a recipient
// is its public key.

/** The library is loaded at its first use, because most programs seal nothing. */
const loadAge = async () => await import('age-encryption')

/** An age identity, `AGE-SECRET-KEY-1…`, and its recipient, `age1…`. */
export interface AgeKey {
  readonly identity: string
  readonly recipient: string
}

/** Returns null if the text is not an identity. The library's error is dropped, because it may quote the text. */
export async function parseIdentity(identity: string): Promise<AgeKey | null> {
  const { identityToRecipient } = await loadAge()
  const recipient = await identityToRecipient(identity).catch(() => null)
  return recipient === null ? null : { identity, recipient }
}

/** Generates a key as `age-keygen` does. Use it as the rescue key of a zone. */
export async function createAgeKey(): Promise<AgeKey> {
  const age = await loadAge()
  // oxlint-disable-next-line typescript/no-deprecated -- a rescue must work with `age` before 1.3, which has only these keys
  const identity = await age.generateX25519Identity()
  return { identity, recipient: await age.identityToRecipient(identity) }
}

export async function encrypt(recipient: string, value: string | Uint8Array): Promise<Uint8Array> {
  const encrypter = new (await loadAge()).Encrypter()
  encrypter.addRecipient(recipient)
  return await encrypter.encrypt(value)
}

/** Tests a text by encrypting for it. The library is loaded first, so that a failure to load it is still thrown. */
export async function isRecipient(text: string): Promise<boolean> {
  await loadAge()
  return await encrypt(text, '').then(
    () => true,
    () => false,
  )
}

export async function decrypt(identity: string, file: Uint8Array): Promise<Uint8Array> {
  const decrypter = new (await loadAge()).Decrypter()
  decrypter.addIdentity(identity)
  return await decrypter.decrypt(file)
}

/** Encrypts an age identity for a recipient. The result is ASCII-armored, and decrypts to an identity file. */
export const encryptIdentity = async (recipient: string, identity: string): Promise<string> =>
  (await loadAge()).armor.encode(await encrypt(recipient, `${identity}\n`))

export const decryptIdentity = async (identity: string, text: string): Promise<string> =>
  new TextDecoder().decode(await decrypt(identity, (await loadAge()).armor.decode(text))).trim()
