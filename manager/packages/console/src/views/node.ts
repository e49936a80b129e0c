import { formatHex } from '@leastwise/base'
import { toX509Certificate } from '@leastwise/identity/x509/views.ts'
import { formatDuration } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { type Content, html, joinContent } from '../html/markup.ts'
import {
  chips,
  command,
  facts,
  formatLabels,
  fullTime,
  identifier,
  itemLink,
  NOTHING,
  nodeNameOf,
  panel,
  sideBySide,
} from '../html/parts.ts'
import type { Node, TheftStep } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'
import { isAbsent } from './absent-workers.ts'
import { renderAbilities, renderLastContact, renderNodeState } from './nodes.ts'
import { type Problem, renderProblems } from './problems.ts'
import { renderTasks } from './tasks.ts'
import { zoneLink } from './zones.ts'

/** The object identifier of the extension `subjectAltName`. */
const ALTERNATIVE_NAMES = '2.5.29.17'

interface AlternativeNames {
  readonly names: { readonly items: readonly { readonly value: string }[] }
}

function listNodeProblems(node: Node, now: number): readonly Problem[] {
  const { id, state, drained, notAfter } = node
  const problems: (Problem | false)[] = [
    state === 'duplicated' && {
      text: 'Two machines use the identity of this node.',
      remedy: ['Switch one machine off, and then approve the node.', command`node approve ${id}`],
    },
    state === 'suspended' && {
      text: 'The node is suspended, because its removal was reported after a restore.',
      remedy: [
        ['Remove the node again.', command`node rm ${id}`],
        ['Or approve it, if you know its machine and have not removed it.', command`node approve ${id}`],
      ],
    },
    (state === 'down' || isAbsent(node, now)) && {
      text: 'The node does not answer.',
      remedy: ['Start the node, or remove it if its machine is gone.', command`node rm ${id}`],
    },
    notAfter !== null &&
      notAfter <= now && {
        text: 'The certificate has expired.',
        remedy: ['Start the node. If it then waits for approval, approve it.', command`node approve ${id}`],
      },
    drained === true && {
      text: 'The node is drained, and gets no new tasks.',
      remedy: ['End the drain when the machine is ready again.', command`node undrain ${id}`],
    },
  ]
  return problems.filter((problem) => problem !== false)
}

function renderOrigin({ joinRule, tokenId }: Node): Content {
  if (joinRule !== undefined) return html`the join rule <b>${joinRule.name}</b>, as ${joinRule.subject}`
  return tokenId === undefined ? undefined : html`the token ${identifier(tokenId)}`
}

async function renderCertificate(pem: string | undefined, now: number): Promise<Content> {
  if (pem === undefined) return html`<p class="empty">The node waits for a certificate.</p>`
  const certificate = toX509Certificate(pem)
  const names = certificate.getExtension(ALTERNATIVE_NAMES) as AlternativeNames | null
  const { name, namedCurve } = certificate.publicKey.algorithm as Partial<EcKeyAlgorithm>
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', certificate.rawData))
  return facts({
    Subject: chips(certificate.subject.split(', ')),
    Issuer: chips(certificate.issuer.split(', ')),
    'Other names': chips(names?.names.items.map(({ value }) => value) ?? []),
    'Valid from': fullTime(certificate.notBefore.getTime(), now),
    'Valid until': fullTime(certificate.notAfter.getTime(), now),
    'Key type': joinContent([name, namedCurve], ' '),
    Serial: html`<code class="digest">${certificate.serialNumber}</code>`,
    'SHA-256': html`<code class="digest">${formatHex(digest)}</code>`,
  })
}

function renderTheftSteps(context: ViewContext, steps: readonly TheftStep[]): Content {
  const renderSubject = ({ kind, id }: TheftStep): Content =>
    kind === 'secret' && id !== 'all' ? html`<p>secret ${itemLink(context, 'secrets', id)}</p>` : `${kind} ${id}`
  return renderList(context, {
    noun: 'steps',
    items: steps,
    columns: {
      What: renderSubject,
      Why: ({ why }) => why,
      'After a theft': (step) => (step.command.length === 0 ? 'Nothing to do.' : command`${step.command}`),
    },
    textsOf: ({ kind, id, why }) => [kind, id, why],
    empty: 'Nothing of this node is of use to a thief.',
  })
}

export async function showNode(context: ViewContext, given: string): Promise<View> {
  const { manager, now } = context
  const node = await manager.nodes.inspect(given)
  const { id, zone, removeAfterMs, runs } = node
  const [tasks, steps] = await Promise.all([manager.tasks.list({ node: id }), manager.nodes.blastRadius(id)])
  const details = facts({
    Role: node.role,
    Zone: zone === undefined ? NOTHING : zoneLink(context, zone),
    Labels: chips(formatLabels(node.labels)),
    'Can run': renderAbilities(node),
    'Task limit': runs?.maxTasks,
    Version: node.version,
    'Last contact': renderLastContact(node, now),
    Joined: fullTime(node.admittedAt, now),
    'Joined with': renderOrigin(node),
    Temporary: removeAfterMs === undefined ? undefined : `removed after ${formatDuration(removeAfterMs)} away`,
  })
  return {
    title: nodeNameOf(id, node.host),
    summary: html`${renderNodeState(node)} Node ${identifier(id)}`,
    content: [
      renderProblems(context, listNodeProblems(node, now)),
      sideBySide(panel(details, 'Node'), panel(await renderCertificate(node.certificatePem, now), 'Certificate')),
      panel(renderTasks(context, tasks, { without: 'Node' }), 'Tasks'),
      panel(
        renderTheftSteps(context, steps),
        'What a thief of this node would get',
        'Each row is something to replace or to check after a theft, the most urgent first.',
      ),
    ],
  }
}
