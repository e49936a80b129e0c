import { anyOf, clearWrapper, combineShares, splitUnlockKey, unlockKeyWrapper } from 'leastwise/raftlog'
import { openLog, passphraseWrapper, systemRandom as random } from 'leastwise/raftlog/node'
import { place } from './place.mjs'

const unlockKey = random.bytes(32)
const shares = splitUnlockKey(unlockKey, { k: 2, n: 3, random })
const wrapper = anyOf([passphraseWrapper(process.env.PASSPHRASE), unlockKeyWrapper(unlockKey, random)])

const log = await openLog({ ...place, wrapper: clearWrapper })
async function takeSnapshot(index) {
  const term = await log.termAt(index)
  return { index, term, data: Buffer.from('[one, two]') }
}
await log.lock(wrapper, { snapshot: takeSnapshot })
await log.close()

// Now the log refuses clearWrapper, and opens with two shares.
const printCode = (error) => console.log(error.code)
await openLog({ ...place, wrapper: clearWrapper }).catch(printCode)

const combinedKey = combineShares([shares[0], shares[2]])
const twoShares = anyOf([unlockKeyWrapper(combinedKey, random)])
const lockedLog = await openLog({ ...place, wrapper: twoShares })
console.log(lockedLog.lastIndex)
await lockedLog.close()
