import { describe, expect, it } from 'vitest'
import { frame } from '../../../../test/support/broken-frames.ts'
import { until } from '../../../../test/support/until.ts'
import { field } from '../../support/swarm-raw.ts'
import { open } from './forms.ts'
import { BUNDLE, openManager, PUBLISH } from './open-manager.ts'
import { CANCEL, callOf, DATA, greetedPeer, numbers, RST_STREAM } from './raw-peer.ts'

describe('the memory quota of a caller', () => {
  it('does not grow when the caller resets a stream whose message is being processed', async () => {
    const { port, options, published } = await openManager('a stranger')
    const peer = await greetedPeer(port, options)
    const prefixOf = (length: number): Buffer => Buffer.concat([Buffer.of(0), numbers(length)])
    const statusOf = async (id: number, bytes: number): Promise<unknown> => {
      peer.send(callOf(id, BUNDLE, field(15, Buffer.alloc(bytes))))
      await peer.until(() => peer.replyOn(id).end !== null)
      return peer.replyOn(id).headers.at(-1)?.['grpc-status']
    }
    const message = Buffer.concat([field(1, 'wait'), field(15, Buffer.alloc(10_000))])
    peer.send(open(1, PUBLISH), frame(DATA, 0, 1, Buffer.concat([prefixOf(message.length), message])))
    expect(await statusOf(3, 10_000)).toBe('3')
    peer.send(frame(RST_STREAM, 0, 1, numbers(CANCEL)))
    await until('the end of the call', () => published.length === 1)
    expect(await statusOf(5, 10_000)).toBe('0')
    peer.send(open(7, PUBLISH), frame(DATA, 0, 7, prefixOf(10_000)))
    expect(await statusOf(9, 10_000)).toBe('3')
  })
})
