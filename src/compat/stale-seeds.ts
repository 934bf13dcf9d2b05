/**
 * Nodes before 0.8 report the failure of a seed after its node has joined. The command corrects their status
 * with the rule that later nodes apply themselves.
 */

export { isReached, seedsOf } from '../node/report/views.ts'
