# Run by `cmake --install`: what depends on the prefix. `deploy` is this folder, `program` the command that runs warrend,
# `made` where files are put together.
# A program in /usr has its configuration in /etc; another prefix keeps all to itself.
if(NOT made)
    message(FATAL_ERROR "the build directory is out of date; rebuild before installing")
endif()
# Two installations from one build would otherwise copy each other's unfinished files.
string(RANDOM LENGTH 12 unique)
set(made ${made}-${unique})
set(prefix ${CMAKE_INSTALL_PREFIX})
set(etc ${prefix}/etc)
if(prefix STREQUAL /usr)
    set(etc /etc)
endif()

foreach(name warren.service warren.conf)
    file(READ ${deploy}/${name} text)
    string(REPLACE /usr/ ${prefix}/ text "${text}")
    string(REPLACE /etc/warren ${etc}/warren text "${text}")
    file(WRITE ${made}/${name} "${text}")
endforeach()
file(INSTALL ${made}/warren.service DESTINATION ${prefix}/lib/systemd/system)
file(INSTALL ${made}/warren.conf DESTINATION ${etc}/warren PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ)
file(INSTALL ${deploy}/warren.logrotate DESTINATION ${etc}/logrotate.d RENAME warren)

file(WRITE ${made}/version ${version}\n)
file(INSTALL ${made}/version DESTINATION ${prefix}/share/warren)
execute_process(COMMAND ${deploy}/manuals ${program} ${made}/manuals COMMAND_ERROR_IS_FATAL ANY)
file(GLOB pages ${made}/manuals/*.1)
file(INSTALL ${pages} DESTINATION ${prefix}/share/man/man1)
file(INSTALL ${deploy}/completion DESTINATION ${prefix}/share/bash-completion/completions RENAME warrenctl)

file(MAKE_DIRECTORY $ENV{DESTDIR}${prefix}/bin)
file(CREATE_LINK ../share/warren/ha/warrenctl $ENV{DESTDIR}${prefix}/bin/warrenctl SYMBOLIC)
file(REMOVE_RECURSE ${made})
