import { createHash, randomUUID } from 'node:crypto'
import { hashContent } from './proof-format.ts'

/** The body of a request, in a form that can be sent several times with the same bytes. */
export interface OutgoingBody {
  readonly content: Blob | Uint8Array<ArrayBuffer> | string
  readonly digest: string
  /** The default content type, if `fetch` cannot derive it from `content`. */
  readonly type?: string | null
}

/** The chunks of a stream are joined into parts of this size, because each part of a `Blob` has a fixed cost. */
const PART_BYTES = 1_048_576

const toCrlf = (text: string): string => text.replace(/\r\n?|\n/g, '\r\n')
const quote = (text: string): string => `"${text.replace(/["\n\r]/g, encodeURIComponent)}"`

/**
 * Encodes a form as `multipart/form-data`, without reading its files. `fetch` would choose a new boundary each time, so
 * its bytes could not be hashed in advance.
 */
function encodeForm(form: FormData): Blob {
  const boundary = `----formdata-${randomUUID()}`
  const parts = [...form].flatMap(([name, value]) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name=${quote(toCrlf(name))}`
    if (typeof value === 'string') return [`${head}\r\n\r\n${toCrlf(value)}\r\n`]
    // Bun gives a `Blob` no name. The standard names it `blob`.
    const fileName = (value as Partial<File>).name ?? 'blob'
    const file = fileName === '' ? '' : `; filename=${quote(fileName)}`
    const type = value.type === '' ? 'application/octet-stream' : value.type
    return [`${head}${file}\r\nContent-Type: ${type}\r\n\r\n`, value, '\r\n']
  })
  return new Blob([...parts, `--${boundary}--\r\n`], { type: `multipart/form-data; boundary=${boundary}` })
}

/** Some libraries imitate a file. `new Blob` would not call its method `stream`. */
const isNativeBlob = (value: unknown): value is Blob => value instanceof Blob && value.stream === Blob.prototype.stream

const isNativeForm = (body: unknown): body is FormData =>
  body instanceof FormData && [...body.values()].every((value) => typeof value === 'string' || isNativeBlob(value))

/** Returns the digest of a stream in base64url. */
export async function hashStream(
  algorithm: string,
  stream: AsyncIterable<Uint8Array> | null,
  onChunk?: (chunk: Uint8Array) => void,
): Promise<string> {
  const hash = createHash(algorithm)
  for await (const chunk of stream ?? []) {
    hash.update(chunk)
    onChunk?.(chunk)
  }
  return hash.digest('base64url')
}

/** Keeps a body that can be read only once. */
async function storeBody({ body, headers }: Response, signal: AbortSignal | null): Promise<OutgoingBody> {
  const parts: Blob[] = []
  const chunks: Uint8Array[] = []
  let size = 0
  const digest = await hashStream('sha256', body, (chunk) => {
    signal?.throwIfAborted()
    chunks.push(chunk)
    size += chunk.length
    if (size < PART_BYTES) return
    parts.push(new Blob([Buffer.concat(chunks.splice(0))]))
    size = 0
  })
  const rest = Buffer.concat(chunks)
  return { content: parts.length === 0 ? rest : new Blob([...parts, rest]), digest, type: headers.get('content-type') }
}

/** Hashes any body of `fetch`. Later changes of the caller's buffer or form do not change the result. */
export async function prepareBody(
  body: NonNullable<RequestInit['body']>,
  signal: AbortSignal | null,
): Promise<OutgoingBody> {
  if (typeof body === 'string' || body instanceof Uint8Array) {
    const content = typeof body === 'string' ? body : new Uint8Array(body)
    return { content, digest: hashContent(content) }
  }
  const content = isNativeForm(body) ? encodeForm(body) : body
  if (!isNativeBlob(content)) return await storeBody(new Response(body), signal)
  return { content, digest: await hashStream('sha256', content.stream(), () => signal?.throwIfAborted()) }
}
