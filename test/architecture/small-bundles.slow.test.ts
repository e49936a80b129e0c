// Bundles the built package for a browser, as a user's bundler does.
import { build } from 'esbuild'
import { expect, it } from 'vitest'
import { ROOT } from './repository.ts'

async function bundleOf(names: string): Promise<string> {
  const stdin = { contents: `export { ${names} } from 'leastwise/identity'`, resolveDir: ROOT }
  const options = { bundle: true, minify: true, write: false, format: 'esm', platform: 'browser' } as const
  const { outputFiles } = await build({ ...options, stdin, logLevel: 'error' })
  return outputFiles[0]!.text
}

/** A tenth more than in release 0.18.0. */
const MAX_VERIFY_PEER_BYTES = 49_650

it('a bundle of verifyPeer leaves the rest of a cluster out', async () => {
  const bundle = await bundleOf('verifyPeer')
  expect(bundle).not.toContain('record-certificate')
  expect(bundle.length).toBeLessThanOrEqual(MAX_VERIFY_PEER_BYTES)
})

it('the functions for the life of a cluster need no clock, timer or network', async () => {
  const bundle =
    await bundleOf(`clusterRegistry, clusterNodes, issueRoot, issueNodeCertificate, issueServiceCertificate,
    issueEvictionList, issueCrl, verifyEvictionList, verifyService`)
  expect(bundle).toContain('record-certificate')
  expect(bundle).not.toMatch(/Date\.now\(|setTimeout\(|fetch\(|Math\.random\(/)
})
