import { build } from 'esbuild'
import { expect, it } from 'vitest'
import { ROOT } from './repository.ts'

const WORKER = `
  export { openIdentity } from 'leastwise/identity/node'
  export { receiveSecrets } from 'leastwise/secrets/node'
`
const CHECK = "export { openWorkCheck } from 'leastwise/trust/node'"

/** The signs of the package's code, and of its library for sealed values. Minifying keeps them. */
const SIGNS_OF_TRUST = ['TrustError', 'METADATA_UNSIGNED', 'WORK_REFUSED', 'AGE-SECRET-KEY-']

/** Bundles the built packages, as a user's bundler does. */
async function signsOfTrustIn(contents: string): Promise<string[]> {
  const options = { bundle: true, minify: true, write: false, format: 'esm', platform: 'node' } as const
  const { outputFiles } = await build({ ...options, stdin: { contents, resolveDir: ROOT }, logLevel: 'error' })
  return SIGNS_OF_TRUST.filter((sign) => outputFiles.some(({ text }) => text.includes(sign)))
}

it('a worker bundles the code of trust only if it imports trust', async () => {
  expect(await signsOfTrustIn(WORKER)).toEqual([])
  expect(await signsOfTrustIn(`${WORKER}${CHECK}`)).toEqual(SIGNS_OF_TRUST)
})
