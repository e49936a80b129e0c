import { pure } from '../support/catalogue.ts'
import { root, worker } from '../support/cluster.ts'

pure('parsing', ({ identity }) => {
  identity.parseCsr(worker.csr.der)
  identity.parseCertificate(worker.leaf.der)
  identity.parseTrustBundle(root.pem)
})
