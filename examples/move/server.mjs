import { openCa, openIdentity } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { directory, notes, store, unlockKey } from './state.mjs'

const shared = store ? { store, unlockKey } : { directory, unlockKey }
const ca = await openCa({ ...shared, clusterId: process.env.CLUSTER_ID })
const trustBundle = () => ca.trustBundle
const tokens = await openJoinTokens({ ...shared, trustBundle })
const secrets = await openSecrets({ ...shared, ca })
const identity = await openIdentity({ directory, unlockKey, ca })

const port = Number(process.argv[2])
const place = store ? { store } : { directory: `${directory}/journal` }
const journal = await openJournal({ ...notes, ...place })
const earlierPorts = Object.keys(journal.state)
await journal.append({ [port]: Date.now() })

identity.serveHttps({ tokens, secrets }).listen(port, () => {
  console.log(`cluster ${ca.clusterId}`)
  console.log(`journal [${earlierPorts}]`)
})
