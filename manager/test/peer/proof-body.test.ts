import { once } from 'node:events'
import { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { toIncomingRequest } from '../../packages/peer/src/proofs/incoming-request.ts'

const BODY = '0123456789'

/** Returns a request of which this part of the body has arrived. */
function receive(part: string): IncomingMessage {
  const request = new IncomingMessage(new Socket())
  request.headers = { 'content-length': String(BODY.length) }
  request.push(part)
  if (part === BODY) request.push(null)
  return request
}

/** Returns the body, or `waiting` if the verifier waits for more bytes. */
const peek = async (request: IncomingMessage | Request, maxBytes = BODY.length): Promise<string> =>
  await Promise.race([toIncomingRequest(request).peekBody(maxBytes).then(String), setImmediate('waiting')])

describe('the body of a proven request of node:http', () => {
  it('is read if it has exactly the maximum size', async () => {
    expect(await peek(receive(BODY))).toBe(BODY)
  })

  it('is refused before it arrives if its declared length is one byte above the limit', async () => {
    expect(await peek(receive('0'))).toBe('waiting')
    await expect(peek(receive('0'), BODY.length - 1)).rejects.toThrowCode('PROOF_BODY_UNCHECKED')
  })

  it('is refused at once if the connection has ended before the verification', async () => {
    const request = receive('0')
    await once(request.destroy(), 'close')
    await expect(peek(request)).rejects.toThrowCode('PROOF_BODY_UNCHECKED')
  })
})

describe('the body of a proven request of fetch', () => {
  const post = (): Request => new Request('https://app.example/', { method: 'POST', body: BODY })

  it('is read, and stays readable for the application', async () => {
    const request = post()
    expect(String(await toIncomingRequest(request).peekBody(BODY.length))).toBe(BODY)
    expect(await request.text()).toBe(BODY)
  })

  it('is refused if other code has a reader for it', async () => {
    const request = post()
    request.body!.getReader()
    await expect(peek(request)).rejects.toThrowCode('PROOF_BODY_UNCHECKED')
  })

  it('is refused if other code has read from it and has released its reader', async () => {
    const request = post()
    const reader = request.body!.getReader()
    await reader.read()
    reader.releaseLock()
    await expect(peek(request)).rejects.toThrowCode('PROOF_BODY_UNCHECKED')
  })
})
