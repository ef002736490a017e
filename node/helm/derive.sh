# shellcheck shell=sh
# The functions of the Job in templates/credentials.yaml. $ISSUER is the cluster's key file, and $ACCOUNT the directory of the pod's
# service account. Secrets pass only through files and pipes, because the machine's users can see arguments.
umask 077

# require_key SECRET
require_key() {
    [ ! -e "$ISSUER" ] || return 0
    echo "the Secret $1 is missing, or has no entry cluster.key; create it from \`remora keygen cluster.key\`, and name it in voters.keySecret" >&2
    exit 1
}

# call_api PATH [OPTION ...]: a request about a Secret of this namespace.
call_api() {
    host=$KUBERNETES_SERVICE_HOST
    case $host in *:*) host="[$host]" ;; esac
    url="https://$host:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(cat "$ACCOUNT/namespace")/secrets/$1"
    shift
    sed 's/^/Authorization: Bearer /' "$ACCOUNT/token" | curl -sSg --max-time 20 --retry 3 --cacert "$ACCOUNT/ca.crt" -H @- "$@" "$url"
}

# derive SECRET FLAG ...: gives the Secret a credential with these flags of `remora keygen`.
derive() {
    secret=$1
    shift

    # A credential stays while its inputs are the same, so that one revocation ends all pods of its kind.
    inputs=$({ cat "$ISSUER"; echo "$*"; } | sha256sum | cut -c 1-32)
    call_api "$secret" -o present
    if grep -q "$inputs" present; then
        # The Job does not ask the cluster, so it cannot tell whether the credential has been revoked.
        echo "$secret keeps its credential; if that is revoked, delete the Secret and run \`helm upgrade\` to derive a new one"
        return
    fi

    # During a rotation the file has several keys, and the pods need a credential from each.
    grep -vE '^[[:space:]]*(#|$)' "$ISSUER" >keys
    : >credentials
    while read -r key; do
        rm -f credential
        echo "$key" >issuer
        remora keygen credential --from issuer "$@"
        cat credential >>credentials
    done <keys

    cat >manifest <<END
{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "$secret", "annotations": {"remora/inputs": "$inputs"}},
 "data": {"cluster.key": "$(base64 -w 0 credentials)"}}
END
    call_api "$secret?fieldManager=remora&force=true" --fail -o /dev/null -X PATCH -H 'Content-Type: application/apply-patch+yaml' \
        --data-binary @manifest
    echo "$secret has a new credential"
}
