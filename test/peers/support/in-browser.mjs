// What a page does with the four packages. Each function takes and returns plain data, so that Node can check it.

import * as identity from 'leastwise/identity'
import { createCsr, parseCsr, verifyCsr } from 'leastwise/identity'
import { createWebKey, webClock, webVerifier } from 'leastwise/identity/web'
import * as raftlog from 'leastwise/raftlog'
import {
  combineShares,
  createBackup,
  memoryLog,
  splitUnlockKey,
  unlockKeyWrapper,
  verifyBackup,
} from 'leastwise/raftlog'
import { webCipherSuite, webCryptoWrapper } from 'leastwise/raftlog/web'
import * as secrets from 'leastwise/secrets'
import { createHold, decodeAssignmentSet } from 'leastwise/secrets'
import * as tokens from 'leastwise/tokens'
import { createJoinToken, trustDigestOf } from 'leastwise/tokens/parts'
import { webDigest, webRandom } from 'leastwise/tokens/web'

// With all exports in use, the bundler drops nothing, and the page loads all code of these entry points.
globalThis.packages = [identity, raftlog, secrets, tokens]

const codeOf = (promise) =>
  promise.then(
    () => 'accepted',
    ({ code }) => code,
  )

async function* inOnePiece(bytes) {
  yield Uint8Array.from(bytes)
}

globalThis.inPage = {
  createCsr: async (keyType) => (await createCsr(await createWebKey(keyType))).pem,
  verifyCsr: (pem) => codeOf(verifyCsr(parseCsr(pem), webVerifier)),
  verify: ({ keyType, publicKey, algorithm, data, signature }) =>
    webVerifier.verify(
      { keyType, publicKey: Uint8Array.from(publicKey) },
      algorithm,
      Uint8Array.from(data),
      Uint8Array.from(signature),
    ),
  createToken: (trustBundle) =>
    createJoinToken({
      trustDigest: trustDigestOf(new TextEncoder().encode(trustBundle), webDigest),
      random: webRandom,
    }).token,
  async readSecret(encoded) {
    const hold = createHold()
    hold.apply(decodeAssignmentSet(encoded))
    const secret = await hold.reader('t1').read('s1', { signal: new AbortController().signal })
    return secret.expose((bytes) => new TextDecoder().decode(bytes))
  },
  async createBackup(text) {
    const log = memoryLog()
    await log.append([new TextEncoder().encode(text)])
    const key = webRandom.bytes(32)
    const options = { clusterId: 'a', logId: 'a', wrapper: unlockKeyWrapper(key, webRandom), suite: webCipherSuite }
    const bytes = []
    for await (const piece of createBackup(log, { ...options, random: webRandom, now: webClock.now() }))
      bytes.push(...piece)
    return { bytes, shares: splitUnlockKey(key, { k: 2, n: 2, random: webRandom }) }
  },
  verifyBackup: ({ bytes, shares }) =>
    codeOf(
      verifyBackup(inOnePiece(bytes), {
        wrapper: unlockKeyWrapper(combineShares(shares), webRandom),
        suite: webCipherSuite,
      }),
    ),
  async wrapAndSleep() {
    const { subtle } = crypto
    const key = await subtle.generateKey({ name: 'AES-GCM', length: 256 }, false, ['encrypt', 'decrypt'])
    const wrapper = webCryptoWrapper({ subtle, key, name: 'page' })
    await webClock.sleep(1, { signal: new AbortController().signal })
    const aborted = await webClock.sleep(2 ** 40, { signal: AbortSignal.timeout(20) }).catch(({ name }) => name)
    const isFilled = webRandom
      .bytes(70_000)
      .subarray(-32)
      .some((byte) => byte !== 0)
    return [[...(await wrapper.unwrap(await wrapper.wrap(Uint8Array.of(1, 2))))], aborted, isFilled]
  },
}
