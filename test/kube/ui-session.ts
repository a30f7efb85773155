/**
 * Signs in to `hanse k8s ui` as its page does, without a browser.
 */

const CURL = 'curl --silent --show-error --fail'

/** Returns a script that runs the command, and prints the UI's page and the response to an API request. */
export const readThroughUi = (command: string, path: string): string => `rm -f link
  ${command} -no-browser > link & trap "kill $!" EXIT
  until [ -s link ]; do kill -0 $! || exit 1; sleep 0.2; done
  link=$(cat link); origin=$(dirname "$link")
  secret=$(${CURL} --request POST --header "X-Hanse-Code: $(cut -d '#' -f 2 link)" "$origin/sign-in" | cut -d '"' -f 4)
  ${CURL} "$origin/ui/"
  ${CURL} --header "X-Consul-Token: $secret" "$origin${path}"`
