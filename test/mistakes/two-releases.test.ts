// The single packages can be installed in different versions.

import { IDENTITY_LINK, SECRETS_LINK, TOKENS_LINK } from '@leastwise/protocol/links/block-links.ts'
import { LIST_WATCH } from '@leastwise/protocol/links/list-watch.ts'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'

const ofOtherRelease = <Block extends object>(block: Block, link: symbol, value: object = {}): Block =>
  Object.create(block, { [link]: { value } }) as Block

it('each call refuses a block of another release, and names it', async () => {
  const storage = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(storage)
  await using secrets = await openSecrets({ ...storage, ca })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  const otherCa = ofOtherRelease(ca, LIST_WATCH)
  const redeem = async () => await Promise.reject(new Error('unused'))
  const tokens = ofOtherRelease({ redeem }, TOKENS_LINK, async () => await Promise.resolve())
  const worker = { identity: ofOtherRelease(identity, IDENTITY_LINK), ask: async () => '', run: () => undefined }
  const calls = {
    'openIdentity: ca': async () => await openIdentity({ store: memoryStore(), ca: otherCa }),
    'openSecrets: ca': async () => await openSecrets({ ...storage, ca: otherCa }),
    'serveHttps: tokens': async () => identity.serveHttps({ tokens }),
    'serveHttps: secrets': async () => identity.serveHttps({ secrets: ofOtherRelease(secrets, SECRETS_LINK) }),
    'receiveSecrets: identity': async () => await receiveSecrets(worker),
  }
  for (const [argument, call] of Object.entries(calls))
    await expect(call()).rejects.toThrow(new RegExp(`^${argument} is from another release`))
})
