import { readFileSync } from 'node:fs'
import { admit, type Rule } from 'leastwise/trust'
import { imageSignatures } from 'leastwise/trust/node/images'
import { expect, it } from 'vitest'
import { repositoryWithRules } from '../blocks/trust/forge.ts'
import { createSealingZone } from '../blocks/trust/sealing-support.ts'
import { startRegistry } from '../support/image-registry.ts'
import { callWith, decision } from './support/decision.ts'

const cosign = JSON.parse(readFileSync(new URL('../vectors/trust/cosign.json', import.meta.url), 'utf8')) as {
  readonly manifests: Record<string, string>
  readonly blobs: Record<string, string>
  readonly keys: { readonly p256: string; readonly rsa: string }
}
const { p256, rsa } = cosign.keys

/** Starts a registry. The name of an image gets no mistakes, because it could then mean a public registry. */
async function openRegistry() {
  const { host } = await startRegistry(cosign.manifests, cosign.blobs)
  const { publisher, verified } = await createSealingZone()
  return async (rule: Rule, tag: string) => {
    await publisher.setPolicy({ rules: [rule] })
    const [repository, image] = [await verified(), `${host}/shop/app:${tag}`]
    const signatures = await imageSignatures(repository, image)
    const isAllowed = (given: object) =>
      admit(repository, { image, command: [], wants: {}, ...given }, { zone: null }, Date.now()).allowed
    return { signatures, isAllowed }
  }
}

decision('admit denies an image without a signature', async () => {
  const lookUp = await openRegistry()
  const { signatures, isAllowed } = await lookUp({ signers: [p256] }, 'unsigned')
  return {
    bad: { signatures },
    good: { signatures: { ...signatures, keys: [p256] } },
    run: isAllowed,
    nested: ['signatures'],
  }
})

decision('admit denies a signed image with another command', async () => {
  const lookUp = await openRegistry()
  const { signatures, isAllowed } = await lookUp({ signers: [p256] }, 'bundle')
  return {
    bad: { command: ['/bin/sh'] },
    good: { command: [] },
    run: ({ command }) => isAllowed({ signatures, command }),
    accepts: { 'command: empty': 'otherValue' },
  }
})

decision('an image needs as many signatures as the policy says', async () => {
  const lookUp = await openRegistry()
  return {
    bad: { signers: [p256, rsa], atLeast: 2 },
    good: { atLeast: 1 },
    run: async (rule) => {
      const { signatures, isAllowed } = await lookUp(rule, 'bundle')
      return isAllowed({ signatures })
    },
  }
})

it('imageSignatures refuses a clock that returns null, because no signature had expired in 1970', async () => {
  const { host } = await startRegistry(cosign.manifests, cosign.blobs)
  const repository = await repositoryWithRules([{ signers: [p256] }])
  const found = callWith(imageSignatures, repository, `${host}/shop/app:bundle`, { now: () => null })
  await expect(found).rejects.toThrow('the result of now() must be a number')
})
