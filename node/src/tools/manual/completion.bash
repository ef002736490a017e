
# Completion of what is typed after `remora`. Above stands what verbs take, below how it is used. The functions share the variables of _remora.

# Names come from others: nothing here may expand them, as compgen -W would.
_remora_offer() # CHOICES, one a line
{
    local choice
    while IFS= read -r choice; do
        [[ -n $choice && $choice == "$word"* ]] && COMPREPLY+=("$choice")
    done <<<"$1"
}

_remora_ask() # a node, if there is one
{
    remora "$@" --timeout 1 "${node[@]}" 2>/dev/null
}

# What lies in the directory that the word begins in: of `ls -l` the first letter, which says what is a directory, and the path.
_remora_offer_paths() # VOLUME
{
    local slash= directory=${word%"${word##*/}"}
    [[ $word == /* ]] && slash='\/'
    compopt -o filenames -o nospace 2>/dev/null
    _remora_offer "$(_remora_ask ls -l --local "$1" "/$directory" |
        sed -E "s/^(.)\S+ +\S+ +\S+ +\S+ +([0-9]+, +)?\S+  \S+ \S+  /\1/; s/^d.*/&\//; s/^./$slash/")"
}

_remora_offer_below() # VOLUME, of VOL:SUB
{
    local word=${word#*:} i
    _remora_offer_paths "$1"
    for i in "${!COMPREPLY[@]}"; do
        COMPREPLY[i]=$1:${COMPREPLY[i]}
    done
}

_remora_is_group() # "volume": more words name the verb
{
    [[ $'\n'$_remora_verbs == *$'\n'"$1 "* ]]
}

# A word as the shell will read it, of which the end may be missing.
_remora_plain() # WORD
{
    case $1 in
    [\'\"]*) plain=${1:1} ;;
    *) IFS= read plain <<<"$1" ;; # without -r, which would keep backslashes
    esac
}

# The words as they were typed: bash makes several of one that has a ":" or "=" in it (COMP_WORDBREAKS).
_remora_join()
{
    local rest=$COMP_LINE blanks part i
    for ((i = 0; i <= COMP_CWORD; i++)); do
        part=${COMP_WORDS[i]}
        blanks=${rest%%[![:space:]]*}
        rest=${rest#"$blanks$part"}
        if [[ -n $blanks || i -eq 0 ]]; then
            words+=("$part")
        else
            words[-1]+=$part
        fi
    done
}

# The verb, its arguments and options, and the node, of the words before the one that is completed.
_remora_read()
{
    local i option value
    _remora_takes version # the options of all verbs
    for ((i = 1; i < ${#words[@]} - 1; i++)); do
        if [[ ${words[i]} == -* ]]; then
            option=${words[i]%%=*}
            value=${words[i]#"$option"}
            [[ -z $value && $options == *" $option="* ]] && value==${words[++i]}
            [[ $option == --socket ]] && node=(--socket "${value#=}")
        elif [[ -z $verb ]] || _remora_is_group "$verb"; then
            verb+=${verb:+ }${words[i]}
            _remora_takes "$verb"
        else
            given+=("${words[i]}")
        fi
    done
}

_remora_offer_value() # what the help calls it
{
    case $1 in
    FILE | DIR | PATH) compopt -o default 2>/dev/null ;;
    V | V\[*) _remora_offer "$(_remora_ask volume list)" ;;
    *\|*) _remora_offer "${1//|/$'\n'}" ;;
    esac
}

_remora_offer_argument()
{
    local -a names
    read -ra names <<<"${arguments//[\[\]]/}"
    local i=${#given[@]} last=$((${#names[@]} - 1))
    ((last >= 0)) || return
    case $verb:${names[i < last ? i : last]}:$word in
    'volume create':*) ;; # a new name
    'volume undelete':*) _remora_offer "$(_remora_ask volume list --deleted | sed -n 's/\tdeleted$//p')" ;;
    *:VOL:SUB:*:*) _remora_offer_below "${word%%:*}" ;;
    *:VOL* | *:NAME:*) _remora_offer "$(_remora_ask volume list)" ;;
    *:PATH* | *:REMOTE:* | *:SRC* | *:DST:*) _remora_offer_paths "${given[0]}" ;;
    *:FILE:* | *:LOCAL:* | *:DIR:*) compopt -o default 2>/dev/null ;;
    esac
}

_remora()
{
    local word before verb= options= arguments= plain cut
    local -a words=() given=() node=()
    COMPREPLY=()
    _remora_join
    word=${words[-1]} before=${words[-2]}
    if [[ $word == --*=* ]]; then
        before=${word%%=*} word=${word#*=}
    fi
    _remora_plain "$word"
    word=$plain
    _remora_read
    if [[ $options == *" $before="* ]]; then
        options=${options#*" $before="}
        _remora_offer_value "${options%% *}"
    elif [[ $word == -* ]]; then
        _remora_offer "$(sed -E 's/=\S*//g; s/ +/\n/g' <<<"$options")"
    elif [[ -z $verb ]] || _remora_is_group "$verb"; then
        _remora_offer "$(sed -n "s/^${verb:+$verb }\([a-z]*\).*/\1/p" <<<"$_remora_verbs" | sort -u)"
    else
        _remora_offer_argument
    fi
    # Readline replaces only what bash takes for the last word.
    _remora_plain "${COMP_WORDS[COMP_CWORD]#[:=]}"
    cut=${word%"$plain"}
    COMPREPLY=("${COMPREPLY[@]#"$cut"}")
}
complete -F _remora remora
