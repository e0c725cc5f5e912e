#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Imports files as people have them: spreadsheets, formatted JSON, files from Windows, exports of other stores. What
# cannot be imported is reported.
#
#   import.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"

# Imports standard input into a new table, which must then contain these lines, "KEY VALUE", in the order of keys.
takes() { # WHAT EXPECTED [ARGUMENTS]
    kvsctl tables delete t --confirm t >/dev/null 2>&1 || true
    create_table '{"name": "t", "partitions": 1}'
    kvsctl import t "${@:3}" >said 2>&1 || fail "$1: $(cat said)"
    items=$(kvsctl items list t -o name | while read -r key; do echo "$key $(kvsctl items get t "$key")"; done)
    [ "$items" = "$2" ] || fail "$1: there is $items, not $2"
}

# The input must be refused, completely or partly, with these words.
refuses() { # WHAT WORDS [ARGUMENTS]
    ! kvsctl import t "${@:3}" >said 2>&1 || fail "$1 is accepted"
    grep -qF -- "$2" said || fail "$1: it does not print '$2' but: $(cat said)"
}

warned() { # WORDS: the last import printed them
    grep -qF -- "$1" said || fail "it does not warn '$1' but prints: $(cat said)"
}

deadlines_are() { # MILLISECONDS..
    [ "$(kvsctl export t | jq -r .expires_at | xargs)" = "$*" ] || fail "the deadlines are not $*: $(kvsctl export t)"
}

value_is() { # KEY VALUE: compares the exact bytes
    [ "$(kvsctl items get t "$1")" = "$2" ] || fail "$1 is $(kvsctl items get t "$1"), not $2"
}

server_start
export KVS_ENDPOINTS=$url

# ---- spreadsheets -----------------------------------------------------------------------------------

printf 'sep=;\r\nAnimals, as of May;;\r\n;;\r\nKey;Value;\r\nfox;"red; \r\nand ""brown""";\r\n;;\r\nowl;007;\r\n' |
    takes 'CSV of a spreadsheet' $'fox red; \r\nand "brown"\nowl 007'
printf 'id\tlegs\tprice\n9007199254740993\t4\t12.50\n008\t\t1,5\n' |
    takes 'a table with tabs' $'008 {"id":"008","price":"1,5"}\n9007199254740993 {"id":"9007199254740993","legs":4,"price":"12.50"}' \
        --key id
value_is 9007199254740993 '{"id":"9007199254740993","legs":4,"price":"12.50"}'
printf '%s\n' '"id","release","card","legs"' '"a","1.10","9007199254740993","0.1"' |
    takes 'all cells in quotes' 'a {"id":"a","release":1.10,"card":9007199254740993,"legs":0.1}' --key id --verbose
warned '--types release=text'
warned '--types card=text'
! grep -q legs said || fail "0.1 loses nothing: $(cat said)"
warned '/batch?acks=all' # only what is committed is reported
printf 'day,place,rain\n2026-12-23,north,3\n2026-12-23,south,4\n' |
    takes 'a key of two columns' $'2026-12-23/north {"day":"2026-12-23","place":"north","rain":3}
2026-12-23/south {"day":"2026-12-23","place":"south","rain":4}' --key day,place
printf 'key,value\nfox,4\nowl,2\n' | takes 'the rest of a table' 'owl 2' --skip 2
printf 'key,value,colour\nfox,4,red\nowl,2,brown\n' | refuses 'a column too many' "line 2 and 1 more: items have no member 'colour'"
printf 'key,value\r1001,cup\r"1002",5" nail\rfox,\r' | takes 'plain pairs' $'1001 cup\n1002 5" nail\nfox '
printf 'id, name, n\na, "x, y" , 1\n' | takes 'spaces after commas' 'a {"id":"a","name":"x, y","n":1}' --key id
printf 'id\na\n' | takes 'one column' 'a {"id":"a"}' --key id
printf '\tid\n0\ta\n' | takes 'the row numbers of pandas' 'a {"id":"a"}' --key id --ignore column1
printf '\tid\n0\ta\n' | refuses 'a column without a name' 'the first column has no name' --key id
printf '"","n"\n"fox",4\n' | takes 'the row names of R' 'fox {"column1":"fox","n":4}' --key column1
printf 'id,n\na,1\n\xef\xbb\xbf"id",n\nb,2\n' | takes 'two files' $'a {"id":"a","n":1}\nb {"id":"b","n":2}' --key id
printf '1,ann\n2,bob\nid,name\n4,dan\n' >sorted.csv
refuses 'rows before the header' 'add --lose titles' --key id <sorted.csv
takes 'the same with consent' '4 {"id":4,"name":"dan"}' --key id --lose titles <sorted.csv
printf 'user,name,age\n1,ann,30\nid,name\n4,dan\n' | refuses 'a wider file before the header' 'looks like data' --key id
printf 'id,n\na,x\nn,id\n2,b\n' | refuses 'two files with other columns' 'line 3 is a header' --key id
printf 'id,n\na,"1"x\n' | refuses 'text after a quote' 'line 2: text follows a closing quote' --key id
printf 'id,n\na,"1\nb,"2"\n' | refuses 'an open quote' 'line 2: a quote is not closed' --key id
value_is b '{"id":"b","n":"2"}'
printf 'id,caf\xe9\na,4\n' | refuses 'a header in Latin-1' 'iconv -f WINDOWS-1252' --key id

# A column has one type, even if only the last row of a long pipe shows it.
{ echo id,zip,n && seq -f 'k%g,54321,1' 20000 && echo last,01234,2; } >rows
kvsctl tables create towns --partitions 1 --index zip:string:/zip -q >said
gzip <rows | kvsctl import towns --key id >said
[ "$(kvsctl items get towns k1)" = '{"id":"k1","zip":"54321","n":1}' ] || fail "k1 is $(kvsctl items get towns k1)"
! head -n 3 rows | kvsctl import towns --key id >said 2>&1 || fail 'numbers are accepted for an index of strings'
warned "line 2 and 1 more: index 'zip' cannot hold the value"
printf 'id,a,b,c\nx,1,"2",true\n' | takes types 'x {"id":"x","a":"1","b":2,"c":true}' --key id --types a=text,B=number,c=json
printf 'id,a\nx,one\n' | refuses 'a word in numbers' "line 2: its 'a' is not a number" --key id --types a=number
printf 'id,a\nx,1\ny,NA\nz,3\n' | takes 'a gap' $'x {"id":"x","a":1}\ny {"id":"y","a":"NA"}\nz {"id":"z","a":3}' --key id
warned "line 3: its 'a' is not a number"
printf 'id,a\nx,1\ny,two\nz,3\n' | kvsctl import t --key id >said 2>&1
warned "line 3: 'two' makes the column 'a' text"
printf 'id\na\n' | takes 'nothing to leave out' 'a {"id":"a"}' --key id --ignore notes
warned "no column 'notes', which --ignore names"
printf 'id;a;b;c;d\nx;1,5;"7";1e-05;1E5\n' | takes amounts 'x {"id":"x","a":"1,5","b":"7","c":1e-05,"d":"1E5"}' --key id --types a=text
warned "\"7\" makes the column 'b' text"

printf 'id,Password,pin\na,b,1\n' | takes 'columns to leave out' 'a {"id":"a"}' --key id --ignore password --ignore pin
for option in '--ignore passwd' '--expires passwd' '--types passwd=text' '--key passwd'; do
    # shellcheck disable=SC2086 # an option and its value
    printf 'id,password\nb,c\n' | refuses "$option" "no column 'passwd'" --key id $option
done
printf '{"id":"b","password":"c"}\n' | refuses 'a member that no item has' "'passwd'" --key id --ignore passwd
[ "$(kvsctl items list t -o name)" = a ] || fail "something is written although an option is wrong"
printf 'name,legs\nfox,4\n' | refuses 'a table without a key' 'It has: name, legs'
printf 'key,legs,legs\nfox,4,5\n' | refuses 'two columns with one name' "two columns are called 'legs'"
[ "$(kvsctl items list t --prefix fox -o name)" = '' ] || fail "a row of two columns with one name is written"
printf 'key,value\ncaf\xe9,4\n' | refuses 'Latin letters of one byte' 'iconv -f WINDOWS-1252'
printf 'key,value\nfox,red, and brown\n' | refuses 'a comma too many' 'missing its quotes?'
printf 'PK\x03\x04rest' | refuses 'a workbook' 'save it as CSV'

# ---- JSON in various forms --------------------------------------------------------------------------

lines=$'{"key": "fox", "value": {"id": 740245381351497731, "n": 0.10}}\r\n\r\n{"key": "owl", "value": "gro\u00df \U0001f989"}\r\n'
want=$'fox {"id": 740245381351497731, "n": 0.10}\nowl gro\u00df \U0001f989'
printf '\xef\xbb\xbf%s' "$lines" | iconv -f UTF-8 -t UTF-16BE | takes 'big-endian UTF-16' "$want"
for coding in UTF-16LE UTF-16BE UTF-32 UTF-32LE UTF-32BE; do
    printf '%s' "$lines" | iconv -f UTF-8 -t $coding | refuses "$coding" 'save it as UTF-8'
    printf '%s' "$lines" | iconv -f UTF-8 -t $coding | gzip | refuses "$coding, packed" 'save it as UTF-8'
done
printf '\xff\xfek\0\x3d\xd8,\0' | refuses 'an unpaired surrogate' 'half of a character'
printf '\xff\xfek\0e' | refuses 'half a unit of UTF-16' 'is truncated'
for coding in UTF-8 UTF-16; do
    printf '%s' "$lines" | iconv -f UTF-8 -t $coding | takes "$coding" "$want"
    printf '%s' "$lines" | iconv -f UTF-8 -t $coding | gzip | takes "$coding, packed" "$want"
done
value_is fox '{"id": 740245381351497731, "n": 0.10}'
printf '%s' "$lines" | sed 's/, "value"/,\n  "value"/' | takes 'pretty JSON' "$want"
printf '%s' "$lines" | sed '1s/^/[/; 1s/.$/,/; 3s/.$/]/' | takes 'an array' "$want"
seq 30000 | jq -c '{key: "k\(.)", value: "some \\ \"words\" ] }"}' | jq -cs . >array # a line of 1.4 MB
kvsctl import t <array >said 2>&1 || fail "a long line: $(cat said)"
[ "$(kvsctl export t | grep -c '"key":"k')" = 30000 ] || fail "$(kvsctl export t | wc -l) items of a long line"
kvsctl import t --dry-run <array | jq -e '.imported == 30000 and .dry_run' >/dev/null || fail "a dry run"
seq 30000 | jq -c '{key: "k\(.)", value: "\ud83e\udd89\ud83e\udd89\ud83e\udd89"}' | iconv -f UTF-8 -t UTF-16 >wide
kvsctl import t --dry-run <wide | jq -e '.imported == 30000' >/dev/null || fail "a character of UTF-16 across two reads"
printf '%s' "$lines" | gzip | head -c 60 | refuses 'half a file' 'is truncated'
kvsctl items delete t fox >/dev/null 2>&1 || true
printf 'key,value\nowl,2\nfox,123456789\n' | gzip | head -c 35 | refuses 'half a row' 'is truncated'
[ "$(kvsctl items list t --prefix fox -o name)" = '' ] || fail "half a row is written: $(kvsctl items get t fox)"
printf '{"key":"a","value":"%065513d"}\n' 0 | gzip | takes 'a packed file of 64 KiB' "a $(printf '%065513d' 0)"
printf '{"key":"a","value":1,"expires_at":1900000000}\n' | refuses 'a deadline in seconds' '1900000000000'
printf '{"id":"a","n":1}\n{"id":"b","n":2}\n{"key":' | refuses 'other objects' "line 1 and 1 more: it has no 'key'"
printf '{"id":"a","n":1,"until":"2100-01-01T00:00:00Z"}\n' | takes 'objects as values' \
    'a {"id":"a","n":1,"until":"2100-01-01T00:00:00Z"}' --key id --expires until
kvsctl export t | jq -e '.expires_at == 4102444800000' >/dev/null || fail "it does not expire in 2100"
kvsctl export t | jq -e '.value | endswith("}")' >/dev/null || fail "the value ends with a line break"
for until in 1970-01-01T00:00:00Z 1969-07-20T20:17:40Z; do
    printf '{"id":"old","until":"%s"}\n' "$until" | kvsctl import t --key id --expires until >said 2>&1
    [ "$(kvsctl items list t --prefix old -o name)" = '' ] || fail "an item that expired on $until is there: $(cat said)"
done
printf '{"key":"a","value":1,"size":3}\n' | takes 'a member to leave out' 'a 1' --ignore size
printf '{"key":"a","value":1,"size":3}{"key":"b","value":2}\n' | refuses 'further members' "line 1: items have no member 'size'"
value_is b 2
printf '# a, b\n[{"key":"c","value":1}]\n' | refuses 'a comment before JSON' 'item 1: this is not JSON'
value_is c 1
printf '{"key":"a","value":1,"partition_key":7}\n' | refuses 'a partition key' "its 'partition_key' is not in quotes"
printf '{"key":"a","value":"YQ==","base64":true}\n' | refuses 'a value in base64' 'value_base64'
for until in '"2100-01-01T01:30:00.25+01:30"' '"2099-12-31 23:00:00.250123 -0100"' 4102444800.25 4.10244480025e12; do
    printf '{"id":"a","until":%s}\n' "$until" | kvsctl import t --key id --expires until >said
    [ "$(kvsctl items get t a -o json | jq .expires_at)" = 4102444800250 ] || fail "$until: $(kvsctl export t)"
done
for until in '"2100-02-30T00:00:00Z"' '"01/02/2100"' true -1 4102444800000000; do
    printf '{"id":"a","until":%s}\n' "$until" | refuses "the deadline $until" 'is not a time' --key id --expires until
done
printf '{"key":"a","value":1}\n{"key":"b","value":2,"until":"2100-01-01"}\n' | takes 'a day' $'a 1\nb 2' --expires until
warned 'read as UTC'
deadlines_are null 4102444800000

# ---- our own exports --------------------------------------------------------------------------------

# The dashboard's tests check that it writes these files.
for file in items.ndjson items.csv; do
    kvsctl tables create "${file#*.}" --partitions 1 --ttl 1h --index n:number --index s:string -q >said
    kvsctl import "${file#*.}" <"$source_dir/tests/data/exports/$file" >said 2>&1 || fail "$file: $(cat said)"
    warned '"warnings":[]'
    diff <(kvsctl export "${file#*.}" | sed 's/"version":"[^"]*"//') \
        <(sed 's/"version":"[^"]*"//' "$source_dir/tests/data/exports/items.ndjson") || fail "$file has changed"
done

# ---- other stores -----------------------------------------------------------------------------------

printf '{"header":{"cluster_id":14841639068965178418},"kvs":[{"key":"Zm94","create_revision":2,"value":"eyJhIjoxfQo="},{"key":"b3ds","value":"/w=="},{"key":"eA=="}],"count":3}\n' |
    takes etcd $'fox {"a":1}\nowl \xff\nx ' --from etcd
printf '[\n {"key": "app/host", "flags": 0, "value": "ZGIubG9jYWw="},\n {"key": "app/", "flags": 0, "value": ""}\n]\n' |
    takes Consul $'app/ \napp/host db.local' --from consul
printf '{"key":"app/host","flags":0,"value":"ZGIubG9jYWw="}\n' | refuses 'an export of Consul' '--from consul'
printf '{"header":{},"kvs":[{"key":"YQ==","lease":7}]}{"header":{}}\n{"kvs":[{"key":"Yg=="}],"more":true}' |
    takes 'responses of etcd' $'a \nb ' --from etcd --ignore lease --more-files
warned 'more items follow'
printf '{"kvs":[{"key":"YQ==","lease":7}]}' | refuses 'a lease' "no member 'lease'" --from etcd
printf '[{"Key":"a","Flags":0,"Value":"Pz8\\/"},{"Key":"b/","Value":null}]' | takes "Consul's API" $'a ???\nb/ ' --from consul
printf '{"key":"a","u":{"type":"list","value":"x"},"v":{"type":"string","value":"x","n":"1"},"w":{"type":"string","value":"x","ttl":9.5e3}}' |
    takes 'hashes with fields like those of a dump' \
        $'key a\nu {"type":"list","value":"x"}\nv {"type":"string","value":"x","n":"1"}\nw x' --from redis
printf '{"db":0,"key":"fox","ttl":-1,"type":"string","value":"red","size":3}\n{"db":0,"key":"owls","ttl":600,"type":"hash","value":{"a":"1"},"size":9}\n' |
    takes Redis $'fox red\nowls {"a":"1"}' --from redis
kvsctl export t | jq -se '.[0].expires_at == null and (.[1].expires_at / 1000 - now | . > 500 and . < 601)' >/dev/null ||
    fail "lifetimes of Redis: $(kvsctl export t)"
printf '[{"fox":"red","owls":["a","b"],\n"n":"7"}]' | takes 'Redis, a map' $'fox red\nn 7\nowls ["a","b"]' --from redis
warned 'has no expiry times'
warned 'a collection becomes a JSON value'
printf '[{"key":"a","ttl":4102444800000,"value":"x"},{"key":"b","ttl":0,"value":"y"}]' | takes RIOT $'a x\nb y' --from redis
deadlines_are 4102444800000 null
printf '{"a":{"type":"string","value":"x","ttl":60.5,"expireat":4102444800.25}}' | takes redis-dump-load 'a x' --from redis
deadlines_are 4102444800250
printf '{"db":%d,"key":"%s","ttl":%d,"value":"x"}\n' 0 ending 0 0 gone -2 3 other -1 | takes 'keys that end' 'other x' --from redis
warned 'database 3 goes into the same table'
printf 'REDIS0011\372' | refuses 'an RDB file' 'kvsctl redis copy FILE'
printf 'VALKEY080\372' | gzip | refuses 'a compressed RDB file' 'kvsctl redis copy FILE' --from redis
printf '*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n' | refuses 'a log' 'append-only file' --from redis
row='{"id":{"S":"fox"},"n":{"N":"9007199254740993"},"l":{"L":[{"BOOL":true},{"NULL":true},{"M":{"x":{"NS":["1","2.50"]}}}]}}'
plain='fox {"id":"fox","n":9007199254740993,"l":[true,null,{"x":[1,2.50]}]}'
printf '{"Item":%s}\n' "$row" | gzip | takes 'DynamoDB, exported' "$plain" --from dynamodb --key id
value_is fox "${plain#fox }"
printf '{"Count":1,"Items":[%s],"ScannedCount":1}\n' "$row" | kvsctl import t --from dynamodb --key n >/dev/null
value_is 9007199254740993 "${plain#fox }"
printf '{"_id":{"$oid":"65a"},"n":{"$numberLong":"9007199254740993"},"at":{"$date":{"$numberLong":"1797500000123"}},"x":[{"$numberDouble":"NaN"},{"y":{"$numberInt":"1"}}]}\n' |
    kvsctl import t --from mongodb >/dev/null
value_is 65a '{"_id":"65a","n":9007199254740993,"at":"2026-12-17T09:33:20.123Z","x":["NaN",{"y":1}]}'
echo "import: as expected"
