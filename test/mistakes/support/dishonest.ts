// A server of the blocks, and wrong values for each field of its protocol.
import { once } from 'node:events'
import type { Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type CaOptions, memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { onTestFinished } from 'vitest'

const NO_TEXT = { toString: 1, valueOf: 1 }
export const WRONG_VALUES: readonly unknown[] = [
  ...[undefined, null, true, -1, 1e308],
  ...['', '__proto__', '../FORGED\n', '\ud800'],
  ...[[], ['FORGED'], [NO_TEXT], NO_TEXT, { length: 1e9 }],
]

export function closeLater<Block extends { close: () => unknown }>(block: Block): Block {
  onTestFinished(async () => {
    await block.close()
  })
  return block
}

export async function listen(server: Server): Promise<string> {
  await once(closeLater(server).listen(0, '127.0.0.1'), 'listening')
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
}

export async function openHonestServer(options: Pick<CaOptions, 'clock' | 'onEvent'> = {}) {
  const shared = { ...options, store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = closeLater(await openCa({ ...shared, hosts: ({ zone }) => [`${zone}.internal`] }))
  const tokens = closeLater(await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = closeLater(await openSecrets({ ...shared, ca }))
  const me = closeLater(await openIdentity({ ...options, store: memoryStore(), ca }))
  const url = await listen(me.serveHttps({ tokens, secrets }))
  const invite = async (zone: string) => (await tokens.create({ role: 'worker', zone })).token
  const join = async (zone: string, store = memoryStore()) =>
    closeLater(await openIdentity({ store, url, token: await invite(zone) }))
  return { ca, secrets, url, invite, join }
}
