// A browser sends a form twice after a double click or a reload, perhaps to two replicas, and shows only the second
// answer. So the first one leaves a note, from which the second gets the same result.
import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto'
import type { Fleet } from './blocks.ts'

const NONCE_BYTES = 12
const TAG_BYTES = 16

/** What makes two requests the same: the path, the random id in the form, and the fields that name its subject. */
export type FormKey = readonly string[]

export const createFormId = (): string => randomBytes(32).toString('base64url')

const derive = (purpose: 'digest' | 'key', formKey: FormKey): Buffer =>
  createHmac('sha256', purpose).update(JSON.stringify(formKey)).digest()

/** A result can hold a join token. Only the browser keeps the form's id, so a reader of the table cannot decrypt it. */
function encrypt(formKey: FormKey, result: string): Buffer {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv('aes-256-gcm', derive('key', formKey), nonce)
  return Buffer.concat([nonce, cipher.update(result), cipher.final(), cipher.getAuthTag()])
}

function decrypt(formKey: FormKey, stored: Uint8Array): string {
  const decipher = createDecipheriv('aes-256-gcm', derive('key', formKey), stored.subarray(0, NONCE_BYTES))
  decipher.setAuthTag(stored.subarray(-TAG_BYTES))
  return Buffer.concat([decipher.update(stored.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]).toString()
}

/** Returns the result of a form that was sent within the last day. */
export async function findSentForm({ database }: Fleet, formKey: FormKey): Promise<string | undefined> {
  const sql = 'SELECT result FROM sent_forms WHERE digest = $1'
  const { rows } = await database.query<{ result: Uint8Array }>(sql, [derive('digest', formKey)])
  const [row] = rows
  return row === undefined ? undefined : decrypt(formKey, row.result)
}

/** Stores the result of a form, unless the form has one already. Returns the result that counts. */
export async function noteSentForm(fleet: Fleet, formKey: FormKey, result = ''): Promise<string> {
  await fleet.database.query("DELETE FROM sent_forms WHERE sent_at < now() - interval '1 day'")
  const sql = 'INSERT INTO sent_forms VALUES ($1, $2, now()) ON CONFLICT DO NOTHING'
  await fleet.database.query(sql, [derive('digest', formKey), encrypt(formKey, result)])
  return (await findSentForm(fleet, formKey)) ?? result
}
