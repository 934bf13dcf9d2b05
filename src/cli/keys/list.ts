/**
 * `zmqnet keys list`: shows who is invited and revoked. Reads only the authority file and contacts no member.
 */

import { printable, shellWord } from '../../base/text.ts'
import { EXIT } from '../shared/exit-code.ts'
import { readText } from '../shared/files.ts'
import type { Context } from '../shared/options.ts'
import { layOut } from '../shared/output.ts'
import { AUTHORITY, authorityIn } from './keys.ts'

export const options = { authority: AUTHORITY } as const

export async function run({ io, out, values }: Context<typeof options>): Promise<number> {
  const authority = authorityIn(values.authority, await readText(values.authority))
  const { network } = authority
  const roster = authority.list(io.wallNowMs())
  const invited = roster.invited.map(({ issued, renewed, until, ...rest }) => ({
    ...rest,
    issued: timeOf(issued),
    ...(renewed !== undefined && { renewed: timeOf(renewed) }),
    until: until === undefined ? undefined : timeOf(until),
  }))
  const revoked = roster.revoked.map(({ name, before }) => ({ name, before: timeOf(before) }))
  if (values.json) {
    out.json({ network, invited, revoked })
    return EXIT.done
  }
  const rows = invited.map(({ name, role, state, issued, until = '-', address = '-', allow, scopes }) => {
    const flags = Object.entries(scopes ?? {}).flatMap(([kind, all]: [string, readonly string[]]) =>
      all.map((scope) => `--${kind} ${shellWord(scope)}`),
    )
    const rights = [allow?.join(',') ?? address, ...flags].join(' ').trim()
    return [name, role, state, issued, until, rights].map((cell) => printable(cell))
  })
  if (rows.length === 0) out.lines(`${values.authority} knows of no invitation to ${network}`)
  else out.lines(...layOut([['NAME', 'ROLE', 'STATE', 'ISSUED', 'UNTIL', 'ADDRESS OR VERBS'], ...rows]))
  const revocations = revoked.map(({ name, before }) => [name, before])
  if (revoked.length > 0) out.lines('', ...layOut([['REVOKED', 'ISSUED UP TO'], ...revocations]))
  return EXIT.done
}

/** Formats a time as `--before` accepts it. */
function timeOf(ms: number): string {
  return new Date(ms).toISOString()
}
