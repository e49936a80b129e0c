import { nodeNames as namesIn, nodeDomain } from '@leastwise/identity/certificate/names/node-names.ts'
import type { LeafSubject } from '@leastwise/identity/issuing/leaf-template.ts'

/**
 * Returns the DNS names of a node's certificate, in the same order as Docker Swarm. If the node has a zone, the domain
 * of the zone is appended to the node id.
 */
export const nodeNames = (subject: LeafSubject): readonly string[] =>
  namesIn(subject, subject.zone === undefined ? '' : nodeDomain(subject.clusterId, subject.zone))
