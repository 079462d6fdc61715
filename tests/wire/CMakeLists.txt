# ctest -L wire: one test, with a node of its own, for each area. The first digit of a script's name is its area.
file(GLOB areas CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} [0-9]*)
list(TRANSFORM areas REPLACE "^(.).*" "\\1")
list(REMOVE_DUPLICATES areas)
foreach(area ${areas})
    warren_test(wire/${area}xx ${CMAKE_CURRENT_SOURCE_DIR}/run --binary $<TARGET_FILE:warrend> ${area})
endforeach()
