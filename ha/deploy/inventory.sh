# shellcheck shell=bash
# Reads the list of servers that Ansible reads, too: an inventory in INI form with the groups [warren], [warren_standby] and
# [haproxy]. Sourced by ha/deploy/servers, whose `servers`, `site_of` and `proxies` it fills.

declare -A setting=()   # by "SERVER KEY", "GROUP:vars KEY" and "defaults KEY"

trimmed() {
    local text=$1
    text=${text#"${text%%[![:space:]]*}"}
    printf '%s' "${text%"${text##*[![:space:]]}"}"
}

unquoted() {
    case $1 in
        \"*\" | \'*\') printf '%s' "${1:1:-1}" ;;
        *) printf '%s' "$1" ;;
    esac
}

# read_server GROUP LINE: a name, and KEY=VALUE words behind it that may be quoted.
read_server() {
    local words word name
    words=$(xargs printf '%s\n' <<<"${2%%[[:space:]]#*}" 2>/dev/null) || die "unclosed quote in the inventory: $2"
    name=${words%%$'\n'*}
    case $name in *[[*?]*) die "$name: host ranges and patterns are not supported; list each server on its own line" ;; esac
    if [ "$1" != haproxy ]; then
        case " ${servers[*]} " in *" $name "*) die "$name is listed twice in [warren] and [warren_standby]" ;; esac
        servers+=("$name")
        site_of["$name"]=$1
    else
        proxies+=("$name")
    fi
    while IFS= read -r word; do
        if [ "$word" != "$name" ]; then setting["$name ${word%%=*}"]=${word#*=}; fi
    done <<<"$words"
}

# plain FILE: as lines in UTF-8, however an editor has saved it.
plain() {
    case $(head -c 2 "$1" | od -An -tx1) in
        " ff fe" | " fe ff") iconv -f UTF-16 -t UTF-8 "$1" ;;
        *) cat "$1" ;;
    esac | sed $'1s/^\xef\xbb\xbf//' | tr '\r' '\n'
}

read_inventory() {
    local line section=""
    [ -r "$1" ] || die "cannot read the inventory $1"
    while IFS= read -r line || [ -n "$line" ]; do
        line=$(trimmed "$line")
        case $line in
            "" | "#"* | ";"*) continue ;;
            "["*) section=${line#[} section=${section%%]*} ;;
            *)
                case $section in
                    warren | warren_standby | haproxy) read_server "$section" "$line" ;;
                    warren:vars | warren_standby:vars | haproxy:vars | all:vars)
                        setting["$section $(trimmed "${line%%=*}")"]=$(unquoted "$(trimmed "${line#*=}")")
                        ;;
                esac
                ;;
        esac
    done < <(plain "$1")
}

read_defaults() {
    local line
    while IFS= read -r line; do
        case $line in
            *"lookup("*) ;;
            warren_*) setting["defaults ${line%%:*}"]=$(unquoted "$(trimmed "${line#*:}")") ;;
        esac
    done <"$1"
}

# value SERVER KEY [OTHERWISE]: of the server itself, of its group, of all, or the default.
value() {
    local place text=${3:-}
    for place in "$1" "${site_of["$1"]:-warren}:vars" haproxy:vars all:vars defaults; do
        if [ -n "${setting["$place $2"]+there}" ]; then
            text=${setting["$place $2"]}
            break
        fi
    done
    printf '%s' "${text//"{{ inventory_hostname }}"/"$1"}"
}

# render TEMPLATE: Jinja as far as the templates of the role use it, with the values in `shown`.
declare -A shown=()
render() {
    local line name writing=yes
    while IFS= read -r line; do
        case $line in
            "{% if "*)
                name=${line#"{% if "}
                writing=$([ -n "${shown[${name% %\}}]}" ] && echo yes || echo no)
                continue
                ;;
            "{% else %}")
                writing=$([ "$writing" = no ] && echo yes || echo no)
                continue
                ;;
            "{% endif %}")
                writing=yes
                continue
                ;;
        esac
        [ "$writing" = yes ] || continue
        while [[ $line =~ ^(.*)"{{ "([a-z_]+)" }}"(.*)$ ]]; do
            line=${BASH_REMATCH[1]}${shown[${BASH_REMATCH[2]}]}${BASH_REMATCH[3]}
        done
        printf '%s\n' "$line"
    done <"$1"
}
