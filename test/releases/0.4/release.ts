/** Release 0.4. */

import { releaseAt } from '../shared/release.ts'

export const RELEASE = releaseAt('0.4')
export const { withRelease, recorded } = RELEASE

/** Files of mosquitto to import. mosquitto_passwd 2.0.11 has made the hashes of "sécret" and of "other". */
export const MOSQUITTO_FILES = {
  passwd: [
    'lamp:$6$fZ9vg4tOA36iVsyi$06T+rjwJVrkE5yJUY2MbIWCMyJh9gQAeDe3b4LFuR3hpFJqzWKYuI4Fy6okXeG5PqiT+1r/3W' +
      'yqRzCMU3J6+mg==',
    'panel:$7$101$ib5Vf1piHYqEBR2T$vj1EiESD3kdtgtYWCoc5oQjX0CGFdvz8t9UK5Iv+544vbSF0KlvCTm5yOFjUHn+n3h2lM' +
      'xCQiBfgzOz7edq7ow==',
  ].join('\n'),
  // The import leaves out the first line, and reports it.
  acl: ['topic read public/#', 'pattern write status/%c', 'pattern read inbox/%u'].join('\n'),
}
export const IMPORT_USERS = 'mqtt import-users passwd --acl acl --users users.json'
