// Writes manager/docs/reference/events.md from the types of the events and of the background jobs. With --check it writes nothing and fails when the page is not current.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { root, table, writePage } from './page.mjs'

const SOURCE = 'manager/packages/contract/src/events/events.ts'
const JOBS = 'manager/packages/contract/src/events/job.ts'
const AGENT = 'manager/packages/swarm/src/client/events.ts'

const INTRO = `<!-- npm run generate makes this page from ${SOURCE}. -->

# Events

Managers and nodes tell what an operator should know of. Each event has its kind in \`event\`, its time in \`at\`, and the facts below.

\`\`\`js
for await (const event of manager.events()) {
  if (event.event === 'connection-refused') console.warn(event.from, event.code)
}
\`\`\`

- \`events()\` of a manager or a node gives the recent events first, then each new one until it is closed. \`{ signal }\` ends it earlier.
- \`onEvent\` of \`openManager\`, \`openAgent\` and \`openNode\` hears the same events, also while they open.
- The diagnostics channels \`leastwise:manager\` and \`leastwise:node\` carry them, too.
- [\`leastwise events\`](command-line.md#events) prints those of a manager.
- \`leastwise manager\` and \`worker\` print them, with \`--json\` as one object a line. They alone print \`stopped\` at their end.

Instants are milliseconds since 1970. A fact with \`?\` may be missing.
`

const METRICS = `## Metrics

\`manager.metrics()\` gives counters and gauges as text that Prometheus reads. Each is described there. The host answers with it where it likes:

\`\`\`js
response.setHeader('content-type', 'text/plain; version=0.0.4').end(manager.metrics())
\`\`\`

\`leastwise metrics\` prints the same. [Status](../operations/deploy.md#alert-on-conditions) has the alerts.
`

const SECTIONS = {
  SharedAnnouncement: 'Managers and nodes',
  ManagerAnnouncement: 'Managers',
  NodeAnnouncement: 'Nodes',
}

const parse = (path) => ts.createSourceFile(path, readFileSync(join(root, path), 'utf8'), ts.ScriptTarget.ES2023, true)

const unionIn = (path, name) =>
  parse(path).statements.find((statement) => ts.isTypeAliasDeclaration(statement) && statement.name.text === name).type

/** The sentence before a member of a union, which stands before its bar. */
function sentenceBefore(from, member) {
  const file = member.getSourceFile()
  const comment = /\/\*\*(.*?)\*\//s.exec(file.text.slice(from, member.getStart()))?.[1]
  if (comment === undefined) throw new Error(`${file.fileName}: no sentence before ${member.getText()}`)
  return comment.replaceAll(/\s*\n\s*\*?\s*/g, ' ').trim()
}

/** @param tag - The member that names the kind. */
function rowsOf(union, tag = 'event') {
  let from = union.pos
  return union.types.flatMap((member) => {
    const start = from
    from = member.end
    // What the agent of a node tells, but for the kinds that are named here.
    if (member.getText().startsWith('AgentEventAsAnnouncement<'))
      return rowsOf(unionIn(AGENT, 'AgentEvent'), 'type').filter(
        ([kind]) => !member.getText().includes(`'${kind.slice(1, -1)}'`),
      )
    if (Object.hasOwn(SECTIONS, member.getText())) return []
    if (!ts.isTypeLiteralNode(member))
      throw new Error(`${SOURCE}: the events of ${member.getText()} would have no rows`)
    const facts = member.members.filter((fact) => fact.name.getText() !== tag)
    const kind = member.members.find((fact) => fact.name.getText() === tag).type.literal.text
    const names = facts.map((fact) => `\`${fact.name.getText()}${fact.questionToken === undefined ? '' : '?'}\``)
    return [[`\`${kind}\``, sentenceBefore(start, member), names.join(', ')]]
  })
}

function jobsSection() {
  const union = unionIn(JOBS, 'JobName')
  const rows = union.types.map((member, at) => [
    `\`${member.literal.text}\``,
    sentenceBefore(union.types[at - 1]?.end ?? union.pos, member),
  ])
  return `## Background jobs

A manager runs these jobs. The event \`background-failed\` names the job that failed, and the code of its error. It has no message, because the message of an error can contain a secret. Look the code up in the [errors](errors.md). A code such as \`ENOSPC\` comes from the operating system.

${table(['job', 'what it does'], rows)}
`
}

const sections = Object.entries(SECTIONS).map(
  ([name, heading]) =>
    `## ${heading}\n\n${table(['event', 'what has happened', 'facts'], rowsOf(unionIn(SOURCE, name)))}\n`,
)
writePage('manager/docs/reference/events.md', [INTRO, ...sections, jobsSection(), METRICS].join('\n'))
