/**
 * The ways to be a former member. A scene gives it its invitation, starts the stage, and makes it void. A
 * scene that never calls `takeOver` has an unmodified node in that role.
 */

import { SIM_EPOCH_MS } from '../../../src/sim/time/clock.ts'
import { EXPIRY_CHECK_MS } from './checker.ts'
import { FORMER, NEWCOMER } from './invitations.ts'
import { ROLES } from './roles.ts'
import type { Stage } from './stage.ts'

export type Scene = (stage: Stage) => Promise<void>

/** The time for which the former member is valid. The mesh has formed long before. */
const MEMBERSHIP_MS = 3000

export const SCENES: Readonly<Record<string, Scene>> = {
  revoked: voidFromStart((invitations) => {
    invitations.inviteFormer(invitations.authority)
    invitations.revokeFormer()
  }),
  expired: voidFromStart((invitations) => invitations.inviteFormer(invitations.authority, { until: 1 })),
  'another authority': voidFromStart((invitations) => invitations.inviteFormer(invitations.otherAuthority)),
  'another network': voidFromStart((invitations) => invitations.inviteFormer(invitations.otherNetwork)),
  'revoked while linked': async (stage) => {
    await revokeMember(stage, () => stage.takeOver())
  },
  'expired while linked': async (stage) => {
    await startAsMember(stage, { until: SIM_EPOCH_MS + MEMBERSHIP_MS })
    // A client has a clock too, so this one must leave its node.
    await stage.addClient([FORMER, 'alpha'])
    stage.checker.voidAt = MEMBERSHIP_MS + EXPIRY_CHECK_MS
    await runMembership(stage)
    await stage.sim.runUntil(() => stage.checker.knows('alpha'))
    stage.takeOver()
  },
  'stalls at an outdated address': (stage) => {
    stage.variant = { stalls: true, listed: [FORMER, NEWCOMER] }
    return SCENES.revoked(stage)
  },
  'revoked and unmodified': revokeMember,
  ...ROLES,
}

function voidFromStart(invite: (invitations: Stage['invitations']) => void): Scene {
  return async (stage) => {
    invite(stage.invitations)
    stage.checker.voidAt = Number.NEGATIVE_INFINITY
    stage.takeOver()
    await stage.start()
  }
}

async function startAsMember(stage: Stage, options = {}): Promise<void> {
  stage.invitations.inviteFormer(stage.invitations.authority, options)
  await stage.start()
}

/** Runs until just before MEMBERSHIP_MS, and counts the links that the former member has by then. */
async function runMembership({ sim, checker }: Stage): Promise<void> {
  await sim.run(MEMBERSHIP_MS - 1 - sim.now)
  for (const { proven } of sim.node(FORMER).status().peers)
    if (proven) checker.count('links of a valid member')
}

async function revokeMember(stage: Stage, onceRevoked = () => {}): Promise<void> {
  await startAsMember(stage)
  const operator = await stage.addClient(['alpha'])
  const corner = await stage.addCorneredClient()
  await runMembership(stage)
  await stage.revoke(operator)
  onceRevoked()
  await stage.notifyClients()
  corner()
}
